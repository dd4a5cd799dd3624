package kafkatools

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client"
)

// configs is kafka-configs with its options.
type configs struct {
	*tool
	types   []string
	names   []*string // for the type at the same index; nil is the default entity
	added   []string
	deleted []string
}

// resourceTypes has the entity types with configurations, and the source of the values that are set on such an entity.
var resourceTypes = map[string]struct {
	kind   kmsg.ConfigResourceType
	source kmsg.ConfigSource
}{
	"topics":  {kmsg.ConfigResourceTypeTopic, kmsg.ConfigSourceDynamicTopicConfig},
	"brokers": {kmsg.ConfigResourceTypeBroker, kmsg.ConfigSourceDynamicBrokerConfig},
	"groups":  {kmsg.ConfigResourceTypeGroupConfig, kmsg.ConfigSourceGroupConfig},
}

func configsCommand(base *tool) *cobra.Command {
	t := &configs{tool: base}
	flags := t.cmd.Flags()
	flags.Bool("describe", false, "describe the configurations of entities")
	flags.Bool("alter", false, "change the configuration of an entity")
	flags.Bool("all", false, "also describe static and default values")
	flags.StringArrayVar(&t.added, "add-config", nil, "set these `configurations`, as in k1=v1,k2=[v2,v3]")
	flags.StringSliceVar(&t.deleted, "delete-config", nil, "unset these `keys`")
	flags.StringArrayVar(&t.types, "entity-type", nil, "`type`: topics, brokers, groups, users, clients or ips")
	// The order of these options matters, because the names pair up with the types.
	entity := func(name *string, types ...string) error {
		t.names, t.types = append(t.names, name), append(t.types, types...)
		return nil
	}
	flags.Func("entity-name", "the entity's `name`", func(name string) error { return entity(&name) })
	flags.BoolFunc("entity-default", "select the default entity", func(string) error { return entity(nil) })
	for _, kind := range []string{"topic", "broker", "group", "user", "client", "ip"} {
		flags.Func(kind, "select the "+kind+" with this `name`", func(name string) error { return entity(&name, kind+"s") })
		if kind != "topic" && kind != "group" {
			flags.BoolFunc(kind+"-defaults", "select the default "+kind, func(string) error { return entity(nil, kind+"s") })
		}
	}
	t.acceptZooKeeper()
	t.cmd.RunE = func(*cobra.Command, []string) error {
		if err := t.check(); err != nil {
			return err
		}
		changes, err := t.changes()
		if err != nil {
			return err
		}
		return t.run(func(ctx context.Context) error {
			switch {
			case t.given("alter"):
				return t.alter(ctx, changes)
			case hasQuotas(t.types[0]):
				return t.describeClients(ctx)
			}
			return t.describeResources(ctx)
		})
	}
	return t.cmd
}

func (t *configs) check() error {
	_, err := t.oneOf("describe", "alter")
	if err := cmp.Or(err,
		t.needs("alter", "add-config", "delete-config"), t.needs("add-config", "alter"), t.needs("delete-config", "alter"),
		t.excludes("entity-type", "topic", "broker", "group", "user", "client", "ip", "broker-defaults", "user-defaults", "client-defaults", "ip-defaults"),
	); err != nil {
		return err
	}
	if len(t.types) == 0 || len(t.names) > len(t.types) || t.given("alter") && len(t.names) < len(t.types) {
		return command.Usagef("%s needs an entity, such as --entity-type topics --entity-name orders", t.cmd.Name())
	}
	for _, kind := range t.types {
		if _, ok := resourceTypes[kind]; !hasQuotas(kind) && (!ok || len(t.types) > 1) {
			return t.unsupported("unsupported entity type " + strings.Join(t.types, " with "))
		}
	}
	for i, name := range t.names {
		if name != nil && *name == "" || name == nil && (t.types[i] == "topics" || t.types[i] == "groups") {
			return command.Usagef("the entity type %s needs a name that is not empty", t.types[i])
		}
	}
	return nil
}

// assignment matches the first item of k1=v1,k2=[v2,v3].
var assignment = regexp.MustCompile(`^\s*([\w.$-]+)\s*=\s*(?:\[([^\]]*)\]\s*|([^,\[\]]*))(?:,|$)`)

func (t *configs) changes() ([]client.ConfigChange, error) {
	var changes []client.ConfigChange
	for _, list := range t.added {
		for list != "" {
			m := assignment.FindStringSubmatch(list)
			if m == nil {
				return nil, command.Usagef("--add-config: expected k1=v1,k2=[v2,v3], with brackets around a list") // it may contain a secret
			}
			changes = append(changes, client.ConfigChange{Op: kmsg.IncrementalAlterConfigOpSet, Name: m[1], Value: new(strings.TrimSpace(m[2] + m[3]))})
			list = list[len(m[0]):]
		}
	}
	for _, name := range t.deleted {
		changes = append(changes, client.ConfigChange{Op: kmsg.IncrementalAlterConfigOpDelete, Name: strings.TrimSpace(name)})
	}
	return changes, nil
}

func (t *configs) alter(ctx context.Context, changes []client.ConfigChange) error {
	apply := t.alterResource
	if slices.ContainsFunc(changes, func(c client.ConfigChange) bool { return mechanism(c.Name) != 0 }) {
		apply = t.alterCredentials
	} else if hasQuotas(t.types[0]) {
		apply = t.alterQuotas
	}
	if err := apply(ctx, changes); err != nil {
		return err
	}
	if name := t.names[0]; name != nil {
		fmt.Fprintf(t.Out, "Completed updating config for %s %s.\n", strings.TrimSuffix(t.types[0], "s"), *name)
	} else {
		fmt.Fprintf(t.Out, "Completed updating default config for %s in the cluster.\n", t.types[0])
	}
	return nil
}

func (t *configs) alterResource(ctx context.Context, changes []client.ConfigChange) error {
	resource := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: resourceTypes[t.types[0]].kind, ResourceName: valueOr(t.names[0], "")}
	for _, c := range changes {
		resource.Configs = append(resource.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Op: c.Op, Name: c.Name, Value: c.Value})
	}
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Resources = append(req.Resources, resource)
	resp, err := req.RequestWith(ctx, t.Kafka)
	if err != nil {
		return err
	}
	for _, r := range resp.Resources {
		err = cmp.Or(err, client.KafkaError(r.ErrorCode, r.ErrorMessage))
	}
	return err
}

// resourceNames returns the selected entity, or all of the type. The default broker has the empty name.
func (t *configs) resourceNames(ctx context.Context) ([]string, error) {
	switch {
	case len(t.names) > 0:
		return []string{valueOr(t.names[0], "")}, nil
	case t.types[0] == "topics":
		all, err := t.Admin.ListTopicsWithInternal(ctx)
		return all.Names(), err
	case t.types[0] == "brokers":
		all, err := t.Admin.ListBrokers(ctx)
		return append(strings.Split(ids(all.NodeIDs()), ","), ""), err
	}
	return nil, t.unsupported("the entity type " + t.types[0] + " needs --entity-name")
}

func (t *configs) describeResources(ctx context.Context) error {
	names, err := t.resourceNames(ctx)
	if err != nil {
		return err
	}
	resource, scope := resourceTypes[t.types[0]], "Dynamic"
	if t.given("all") {
		scope = "All"
	}
	for _, name := range names {
		entries, err := client.DescribeConfigs(ctx, t.Kafka, resource.kind, name, nil)
		if err != nil {
			return err
		}
		if name == "" {
			fmt.Fprintf(t.Out, "Default configs for %s in the cluster are:\n", t.types[0])
		} else {
			fmt.Fprintf(t.Out, "%s configs for %s %s are:\n", scope, strings.TrimSuffix(t.types[0], "s"), name)
		}
		for _, e := range entries {
			if name == "" || t.given("all") || e.Source == resource.source.String() {
				fmt.Fprintf(t.Out, "  %s=%s sensitive=%t synonyms={%s}\n", e.Name, valueOr(e.Value, "null"), e.Sensitive, synonyms(e))
			}
		}
	}
	return nil
}

func synonyms(e client.ConfigEntry) string {
	var list []string
	for _, s := range e.Synonyms {
		if s.Source == kmsg.ConfigSourceGroupConfig.String() {
			s.Source = "DYNAMIC_GROUP_CONFIG" // its name in the Java client
		}
		list = append(list, s.Source+":"+s.Name+"="+valueOr(s.Value, "null"))
	}
	return strings.Join(list, ", ")
}

func valueOr(value *string, null string) string {
	if value == nil {
		return null
	}
	return *value
}
