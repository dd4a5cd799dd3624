// Package kafkatools stands in for the Kafka tools that containers call in start scripts, init steps and health checks.
// Each tool translates Kafka's options to the operations that the commands of chronik-server use. Scripts parse the
// output, so it has Kafka's format. Any other option fails with the name of the chronik-server command to run instead.
package kafkatools

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/config"
)

// timeout is default.api.timeout.ms of Kafka's admin client. Init steps rely on it to wait for the broker.
const timeout = time.Minute

// tools has each tool's constructor, and the command of chronik-server that covers what the tool does not.
// deploy/image/rootfs.sh links these names to the binary.
var tools = map[string]struct {
	build       func(*tool) *cobra.Command
	counterpart string
}{
	"cub":                       {cubCommand, "health"},
	"ub":                        {cubCommand, "health"},
	"kafka-acls":                {aclsCommand, "acl"},
	"kafka-broker-api-versions": {apiVersionsCommand, "cluster api-versions"},
	"kafka-cluster":             {clusterCommand, "cluster"},
	"kafka-configs":             {configsCommand, "config"},
	"kafka-console-consumer":    {consumerCommand, "consume"},
	"kafka-console-producer":    {producerCommand, "produce"},
	"kafka-consumer-groups":     {groupsCommand, "group"},
	"kafka-metadata-quorum":     {quorumCommand, "cluster status"},
	"kafka-storage":             {storageCommand, "config validate"},
	"kafka-topics":              {topicsCommand, "topic"},

	"kafka-consumer-perf-test":  {referral, "bench"},
	"kafka-delete-records":      {referral, "topic truncate"},
	"kafka-dump-log":            {referral, "dump-log"},
	"kafka-features":            {referral, "cluster upgrade"},
	"kafka-get-offsets":         {referral, "topic offsets"},
	"kafka-leader-election":     {referral, "partition"},
	"kafka-log-dirs":            {referral, "cluster disk"},
	"kafka-producer-perf-test":  {referral, "bench"},
	"kafka-reassign-partitions": {referral, "partition"},
	"kafka-share-groups":        {referral, "group"},
	"kafka-transactions":        {referral, "txn"},
}

// Command returns the tool that the program at path is named after, with or without ".sh", or nil. Pass the tool's
// arguments through Normalize.
func Command(g *command.Globals, path string) *cobra.Command {
	name := strings.TrimSuffix(filepath.Base(path), ".sh")
	entry, ok := tools[name]
	if !ok {
		return nil
	}
	return entry.build(newTool(g, name, entry.counterpart))
}

// referral is a tool that only names its counterpart.
func referral(t *tool) *cobra.Command {
	t.cmd.DisableFlagParsing, t.cmd.Args = true, cobra.ArbitraryArgs
	t.cmd.RunE = func(*cobra.Command, []string) error {
		return command.Usagef("%s is not available in Chronik; use 'chronik-server %s' instead", t.cmd.Name(), t.counterpart)
	}
	return t.cmd
}

// tool is what all tools share: the connection flags, and the error for everything that is not supported.
type tool struct {
	*command.Client
	cmd         *cobra.Command
	counterpart string // the command of chronik-server that covers the rest
}

func newTool(g *command.Globals, name, counterpart string) *tool {
	cmd := &cobra.Command{Use: name, Version: g.Version, CompletionOptions: cobra.CompletionOptions{DisableDefaultCmd: true}}
	t := &tool{Client: command.NewClient(g, cmd), cmd: cmd, counterpart: counterpart}
	cmd.Long = "Chronik's replacement for the common uses of " + name + ". For more, run 'chronik-server " + counterpart + " --help'."
	cmd.SetFlagErrorFunc(func(_ *cobra.Command, err error) error { return t.unsupported(err.Error()) })
	cmd.Args = func(_ *cobra.Command, args []string) error {
		if len(args) > 0 {
			return t.unsupported("unexpected argument " + args[0])
		}
		return nil
	}
	flags := cmd.PersistentFlags()
	t.Timeout, flags.Lookup("timeout").DefValue = timeout, timeout.String()
	flags.Lookup("bootstrap-server").Usage = "bootstrap servers (required)"
	flags.Lookup("format").Hidden = true
	return t
}

func (t *tool) unsupported(problem string) error {
	return command.Usagef("%s: %s; this is Chronik's replacement, with only the options in '%[1]s --help'; use 'chronik-server %[3]s' instead",
		t.cmd.Name(), problem, t.counterpart)
}

// run connects to the cluster and calls do.
func (t *tool) run(do func(ctx context.Context) error) error {
	switch flags := t.cmd.Flags(); {
	case flags.Changed("format"):
		return t.unsupported("unknown flag: --format")
	case flags.Changed("zookeeper") && !flags.Changed("bootstrap-server"):
		return t.runOnLocalNode(do)
	case !flags.Changed("bootstrap-server"):
		return command.Usagef("%s needs --bootstrap-server, such as --bootstrap-server localhost:9092", t.cmd.Name())
	}
	return t.RunWhenReachable(t.cmd, do)
}

// awaitCluster waits until the cluster is reachable, for a tool that then runs without a timeout.
func (t *tool) awaitCluster() error {
	return t.run(func(context.Context) error { return nil })
}

// acceptZooKeeper adds the option by which the tools of Kafka 2 and 3 selected a cluster.
func (t *tool) acceptZooKeeper() {
	t.cmd.Flags().String("zookeeper", "", "select the node in this container, if its KAFKA_ZOOKEEPER_CONNECT is this `address`")
}

// runOnLocalNode is run for --zookeeper. It does not wait, because a script may start the node only afterward.
func (t *tool) runOnLocalNode(do func(ctx context.Context) error) error {
	own := cmp.Or(t.Getenv("KAFKA_CFG_ZOOKEEPER_CONNECT"), t.Getenv("KAFKA_ZOOKEEPER_CONNECT"))
	if own == "" || own != t.cmd.Flag("zookeeper").Value.String() {
		return command.Usagef("%s: Chronik does not use ZooKeeper; replace --zookeeper with --bootstrap-server", t.cmd.Name())
	}
	cfg, err := t.Load(t.cmd, config.ByPeers)
	if err != nil {
		return err
	}
	listener := cfg.InterBroker()
	if config.IsWildcard(listener.Host) {
		listener.Host = "localhost"
	}
	if err := t.cmd.Flags().Set("bootstrap-server", listener.Addr()); err != nil {
		return err
	}
	err = t.Run(t.cmd, false, do)
	if err != nil && t.Kafka == nil {
		return fmt.Errorf("%s: --zookeeper needs a running node in this container, because Chronik does not use ZooKeeper "+
			"(CHRONIK_INITIAL_USERS creates users before the first start): %w", t.cmd.Name(), err)
	}
	return err
}
