package admin

import (
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/cli/command"
)

// entity has configurations: a topic, a broker, all brokers, a group, a client metrics subscription.
type entity struct {
	kind kmsg.ConfigResourceType
	name string
}

func (e entity) String() string {
	switch {
	case e.kind == kmsg.ConfigResourceTypeTopic:
		return "topic " + e.name
	case e.kind == kmsg.ConfigResourceTypeGroupConfig:
		return "group " + e.name
	case e.kind == kmsg.ConfigResourceTypeClientMetrics:
		return "subscription " + e.name
	case e.name == "":
		return "the cluster-wide default"
	default:
		return "broker " + e.name
	}
}

// isDefault reports whether e stands for all brokers, for their common configurations.
func (e entity) isDefault() bool { return e.kind == kmsg.ConfigResourceTypeBroker && e.name == "" }

// entityFlags are the flags that name an entity. Without any, it is the common configurations of all brokers.
type entityFlags struct {
	topic, group, subscription string
	broker                     int32
}

func (f *entityFlags) add(c *connection, cmd *cobra.Command) {
	flags := cmd.Flags()
	command.TextVar(flags, &f.topic, "topic", "t", "topic", "select this topic")
	flags.Int32Var(&f.broker, "broker", -1, "select the broker with this `id`; if nothing is selected, the command uses the cluster-wide default")
	flags.Lookup("broker").DefValue = "0" // which the help leaves out
	command.TextVar(flags, &f.group, "group", "g", "group", "select this group")
	command.TextVar(flags, &f.subscription, "client-metrics", "", "name", "select this client metrics subscription")
	_ = cmd.RegisterFlagCompletionFunc("topic", c.CompleteFlag(command.TopicNames))
	_ = cmd.RegisterFlagCompletionFunc("group", c.CompleteFlag(command.GroupNames))
}

// entity returns the entity that the flags name.
func (f *entityFlags) entity(cmd *cobra.Command) (entity, error) {
	var named []entity
	if cmd.Flags().Changed("topic") {
		named = append(named, entity{kmsg.ConfigResourceTypeTopic, f.topic})
	}
	if cmd.Flags().Changed("broker") {
		if f.broker < 0 {
			return entity{}, command.Usagef("--broker %d: must be a node ID", f.broker)
		}
		named = append(named, entity{kmsg.ConfigResourceTypeBroker, strconv.Itoa(int(f.broker))})
	}
	if cmd.Flags().Changed("group") {
		named = append(named, entity{kmsg.ConfigResourceTypeGroupConfig, f.group})
	}
	if cmd.Flags().Changed("client-metrics") {
		named = append(named, entity{kmsg.ConfigResourceTypeClientMetrics, f.subscription})
	}
	switch len(named) {
	case 0:
		return entity{kind: kmsg.ConfigResourceTypeBroker}, nil
	case 1:
		if named[0].name == "" {
			return entity{}, command.Usagef("the %s name is empty", strings.TrimSpace(named[0].String()))
		}
		return named[0], nil
	}
	return entity{}, command.Usagef("--client-metrics, --topic, --broker and --group are mutually exclusive")
}
