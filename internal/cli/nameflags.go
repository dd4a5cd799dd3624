package cli

import (
	"slices"

	"github.com/spf13/cobra"

	"github.com/chronik-stream/chronik/internal/cli/command"
)

// nameFlags has, by command, the flag with which Kafka's tools take the command's first arguments.
var nameFlags = map[string]string{
	"produce": "topic", "consume": "topic",
	"topic create": "topic", "topic describe": "topic", "topic alter": "topic", "topic add-partitions": "topic",
	"topic offsets": "topic", "topic truncate": "topic", "topic delete": "topic",
	"partition list": "topic", "partition move": "topic", "partition cancel": "topic", "partition elect": "topic",
	"group describe": "group", "group reset": "group", "group offset-delete": "group", "group delete": "group",
	"backup restore": "topic",
	"txn describe":   "transactional-id", "txn abort": "transactional-id",
}

// addNameFlags adds the flags of nameFlags to a command and its descendants. The help does not list them.
func addNameFlags(cmd *cobra.Command) {
	for _, child := range cmd.Commands() {
		addNameFlags(child)
	}
	flag, ok := nameFlags[command.Path(cmd)]
	if !ok {
		return
	}
	names := cmd.Flags().StringArray(flag, nil, "same as the first argument")
	_ = cmd.Flags().MarkHidden(flag)
	run := cmd.RunE
	check := cmd.Args
	if check == nil {
		check = cobra.ArbitraryArgs
	}
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		if len(*names) > 1 && cmd.Name() == "produce" { // a second topic would become a record
			return command.Usagef("produce accepts only one --topic")
		}
		return check(cmd, slices.Concat(*names, args))
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error { return run(cmd, slices.Concat(*names, args)) }
}
