package admin

import (
	"context"
	"net/netip"

	"github.com/spf13/cobra"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/security/acl"
)

// aclAnswer says whether a user may do something, and by which rule.
type aclAnswer struct {
	Allowed bool   `json:"allowed"`
	Rule    string `json:"rule"`
}

func (c *connection) aclTest() *cobra.Command {
	var f aclFlags
	var host string
	cmd := &cobra.Command{
		Use:   "test USER OPERATION",
		Short: "Check whether a user is allowed an operation, and by which rule",
		Long: "Checks an operation of a user on one resource against the ACLs and settings of the cluster. Without --host, only\n" +
			"ACLs for all hosts apply. The exit code is 0 if the operation is allowed and 3 if it is denied.",
		Example: "  chronik-server acl test billing read --topic orders\n  chronik-server acl test CN=shop write --topic orders --host 10.0.0.7",
		Args:    command.RangeArgs(2, 2, "a user and an operation"),
	}
	f.addResources(c, cmd)
	command.TextVar(cmd.Flags(), &host, "host", "", "address", "IP address that the user connects from")
	users := c.CompleteArgs(userNames)
	cmd.ValidArgsFunction = func(cmd *cobra.Command, args []string, prefix string) ([]cobra.Completion, cobra.ShellCompDirective) {
		switch len(args) {
		case 0:
			return users(cmd, args, prefix)
		case 1:
			return operationNames(), cobra.ShellCompDirectiveNoFileComp
		}
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		f.splitLists(false)
		on, err := f.resources()
		if err == nil && len(on) != 1 {
			err = command.Usagef("acl test needs exactly one resource: --topic, --group, --transactional-id or --cluster")
		}
		if err != nil {
			return err
		}
		f.operations = args[1:]
		operations, err := f.onResource(on[0].on)
		if err != nil {
			return err
		}
		who := acl.Subject{Principal: client.Principal(args[0])}
		if cmd.Flags().Changed("host") {
			if who.Address, err = netip.ParseAddr(host); err != nil {
				return command.Usagef("--host %s: expected an IP address, such as 10.0.0.7", host)
			}
		}
		return c.Run(cmd, false, func(ctx context.Context) error {
			authorizer, err := client.Authorizer(ctx, c.Kafka, func(settings string, why error) {
				c.Notef("chronik-server: ignoring %s, which cannot be read: %s", settings, c.KafkaErrorText(why, ""))
			})
			if err != nil {
				return err
			}
			var a aclAnswer
			a.Allowed, a.Rule = authorizer.Explain(who, operations[0], on[0].on, on[0].name)
			answer := map[bool]string{true: "yes", false: "no"}[a.Allowed]
			if err := c.Print(command.Result{Value: a, Names: []string{answer}, Table: func(t *command.Table) { t.Line("%s: %s", answer, a.Rule) }}); err != nil {
				return err
			}
			if !a.Allowed {
				return command.Exit(command.ExitUnhealthy)
			}
			return nil
		})
	}
	return cmd
}
