package admin

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/security/acl"
)

// ACLCommand makes the command for the rights of users.
func ACLCommand(g *command.Globals) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "acl",
		Short: "List, create, delete and test ACLs",
		Long: "Manages the permissions of users. An operation is denied unless an ACL allows it, and a deny ACL overrides every\n" +
			"allow ACL. The permission to read, write, alter or delete a resource implies the permission to describe it.",
	}
	c := &connection{command.NewClient(g, cmd)}
	return command.WithSubcommands(cmd, c.aclList(), c.aclCreate(), c.aclDelete(), c.aclTest())
}

// aclRow is an ACL in lists, with Kafka's names.
type aclRow struct {
	Principal  string `json:"principal"`
	Permission string `json:"permission"`
	Operation  string `json:"operation"`
	Resource   string `json:"resource"`
	Name       string `json:"name"`
	Pattern    string `json:"pattern"`
	Host       string `json:"host"`
}

// aclText writes an ACL as the flags do that name it.
func aclText(b acl.Binding) string {
	text := fmt.Sprintf("--%s %s --operation %s", word(b.Permission), strings.TrimPrefix(b.Principal, "User:"), word(b.Operation))
	text += " --" + word(b.Resource)
	if b.Resource != acl.Cluster {
		text += " " + b.Name
	}
	if b.Pattern == acl.Prefixed {
		text += " --prefix"
	}
	if b.Host != acl.Wildcard {
		text += " --host " + b.Host
	}
	return text
}

// aclResult shows ACLs below a line, if there is one.
func aclResult(list []acl.Binding, head string) command.Result {
	rows := []aclRow{}
	var r command.Result
	for _, b := range list {
		rows = append(rows, aclRow{b.Principal, b.Permission.String(), b.Operation.String(), b.Resource.String(), b.Name, b.Pattern.String(), b.Host})
		r.Names = append(r.Names, aclText(b))
	}
	r.Value = rows
	r.Table = func(t *command.Table) {
		if head != "" {
			t.Line("%s", head)
		}
		if len(rows) == 0 {
			return
		}
		t.Head("PRINCIPAL", "PERMISSION", "OPERATION", "RESOURCE", "NAME", "PATTERN", "HOST")
		for _, r := range rows {
			t.Row(r.Principal, r.Permission, r.Operation, r.Resource, r.Name, r.Pattern, r.Host)
		}
	}
	return r
}

func (c *connection) aclList() *cobra.Command {
	var f aclFlags
	var users []string
	cmd := &cobra.Command{
		Use:     "list",
		Short:   "List ACLs, optionally filtered by user or resource",
		Example: "  chronik-server acl list\n  chronik-server acl list --user alice --topic orders",
		Args:    command.NoArgs,
	}
	cmd.Flags().StringArrayVar(&users, "user", nil, "list only the ACLs of this `user`, excluding wildcard ACLs")
	_ = cmd.RegisterFlagCompletionFunc("user", c.CompleteFlag(userNames))
	f.addResources(c, cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		f.allow = users
		f.splitLists(true)
		filters, err := f.filters()
		if err != nil {
			return err
		}
		for i := range filters {
			filters[i].Permission = acl.AnyPermission
			if filters[i].Name != nil {
				filters[i].Pattern = acl.Match
			}
		}
		return c.Run(cmd, false, func(ctx context.Context) error {
			list, err := client.FindACLs(ctx, c.Kafka, filters...)
			if err != nil {
				return err
			}
			head := ""
			if len(list) == 0 {
				head = "no ACLs"
			}
			return c.Print(aclResult(list, head))
		})
	}
	return cmd
}

func (c *connection) aclCreate() *cobra.Command {
	var f aclFlags
	var dryRun bool
	cmd := &cobra.Command{
		Use:   "create",
		Short: "Create ACLs that allow or deny operations",
		Example: "  chronik-server acl create --allow billing --consumer --topic orders --group billing\n" +
			"  chronik-server acl create --allow shop --producer --topic orders- --prefix\n" +
			"  chronik-server acl create --deny eve --operation all --topic '*' --host 10.0.0.0/8",
		Args: command.NoArgs,
	}
	f.add(c, cmd)
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "show the ACLs without creating them")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		list, err := f.bindings()
		if err != nil {
			return err
		}
		for _, flag := range f.possibleLists() {
			c.Notef("chronik-server: warning: %s is one name that contains a comma; repeat the flag for several names", flag)
		}
		return c.Run(cmd, false, func(ctx context.Context) error {
			if dryRun {
				if _, err := client.FindACLs(ctx, c.Kafka, acl.Filter{Resource: acl.Cluster, Pattern: acl.Literal, Operation: acl.AnyOperation, Permission: acl.AnyPermission}); err != nil {
					return err // so that it is told where there are no ACLs
				}
				return c.Print(aclResult(list, fmt.Sprintf("dry run: %s would be created", client.Plural(len(list), "ACL"))))
			}
			return c.createACLs(ctx, list)
		})
	}
	return cmd
}

func (c *connection) createACLs(ctx context.Context, list []acl.Binding) error {
	results, err := client.CreateACLs(ctx, c.Kafka, list)
	if err != nil {
		return err
	}
	var created []acl.Binding
	var failed error
	for i, r := range results {
		if err := client.KafkaError(r.ErrorCode, r.ErrorMessage); err == nil {
			created = append(created, list[i])
		} else if errors.Is(err, kerr.ClusterAuthorizationFailed) || errors.Is(err, kerr.SecurityDisabled) {
			return err // it is the same for all
		} else {
			failed = c.Failf("cannot create %s: %s", aclText(list[i]), c.KafkaErrorText(err, ""))
		}
	}
	return errors.Join(c.Print(aclResult(created, "created "+client.Plural(len(created), "ACL"))), failed)
}

func (c *connection) aclDelete() *cobra.Command {
	var f aclFlags
	var yes, dryRun bool
	cmd := &cobra.Command{
		Use:   "delete",
		Short: "Delete ACLs",
		Long:  "Deletes the ACLs that match the flags; an omitted flag matches anything. Shows the ACLs and asks for confirmation.",
		Example: "  chronik-server acl delete --allow billing --consumer --topic orders --group billing\n" +
			"  chronik-server acl delete --allow eve --deny eve --dry-run",
		Args: command.NoArgs,
	}
	f.add(c, cmd)
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask for confirmation")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "show what would be deleted without deleting it")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		f.splitLists(true)
		filters, err := f.filters()
		if err != nil {
			return err
		}
		if !cmd.Flags().Changed("allow") && !cmd.Flags().Changed("deny") && !cmd.Flags().Changed("host") && !f.cluster && len(f.operations)+len(f.topics)+len(f.groups)+len(f.ids) == 0 {
			return command.Usagef("acl delete needs a filter: --allow or --deny with a user, or a resource")
		}
		c.Alters = !dryRun
		var found []acl.Binding
		if err := c.Run(cmd, false, func(ctx context.Context) error {
			found, err = client.FindACLs(ctx, c.Kafka, filters...)
			return err
		}); err != nil {
			return err
		}
		switch {
		case len(found) == 0:
			return command.NotFoundf("no ACL matches; 'chronik-server acl list' lists the ACLs")
		case dryRun:
			return c.Print(aclResult(found, fmt.Sprintf("dry run: %s would be deleted", client.Plural(len(found), "ACL"))))
		case !yes:
			shown := &strings.Builder{}
			if err := aclResult(found, "").Print(shown, "table"); err != nil {
				return err
			}
			if err := c.Confirm(cmd.Context(), fmt.Sprintf("%sdelete %s?", shown, client.Plural(len(found), "ACL"))); err != nil {
				return err
			}
		}
		return c.Run(cmd, false, func(ctx context.Context) error { return c.deleteACLs(ctx, found) })
	}
	return cmd
}

// deleteACLs deletes exactly these, whatever has been created in the meantime.
func (c *connection) deleteACLs(ctx context.Context, list []acl.Binding) error {
	results, err := client.DeleteACLs(ctx, c.Kafka, list)
	if err != nil {
		return err
	}
	var deleted []acl.Binding
	var failed error
	for i, r := range results {
		err := client.KafkaError(r.ErrorCode, r.ErrorMessage)
		switch {
		case errors.Is(err, kerr.ClusterAuthorizationFailed):
			return err
		case err != nil:
			failed = c.Failf("cannot delete %s: %s", aclText(list[i]), c.KafkaErrorText(err, ""))
		case len(r.MatchingACLs) > 0: // else somebody else has deleted it
			deleted = append(deleted, list[i])
		}
	}
	return errors.Join(c.Print(aclResult(deleted, "deleted "+client.Plural(len(deleted), "ACL"))), failed)
}
