package admin

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/text"
	"github.com/chronik-stream/chronik/internal/sasl"
)

// UserCommand makes the command for users who log in with a password.
func UserCommand(g *command.Globals) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "user",
		Short: "List, create and delete users, and change their passwords",
		Long: "Manages the users who authenticate with SCRAM-SHA-256, SCRAM-SHA-512 or PLAIN. The password comes from a prompt\n" +
			"on a terminal, or from the first line of standard input or --password-file. Only a salted hash is sent to the\n" +
			"cluster.",
	}
	c := &connection{command.NewClient(g, cmd)}
	return command.WithSubcommands(cmd, c.userList(), c.userCreate(), c.userPasswd(), c.userDelete())
}

// userRow is a user in lists.
type userRow struct {
	Name       string          `json:"name"`
	Mechanisms []userMechanism `json:"mechanisms"`
}

type userMechanism struct {
	Name       string `json:"name"`
	Iterations int32  `json:"iterations"`
}

func newUserRow(name string, found []kadm.CredInfo) userRow {
	r := userRow{Name: name, Mechanisms: []userMechanism{}}
	for _, c := range found {
		r.Mechanisms = append(r.Mechanisms, userMechanism{c.Mechanism.String(), c.Iterations})
	}
	return r
}

func (r userRow) String() string {
	var names []string
	for _, m := range r.Mechanisms {
		names = append(names, m.Name)
	}
	return strings.Join(names, ", ")
}

func (c *connection) userList() *cobra.Command {
	return &cobra.Command{
		Use: "list", Short: "List users and their SCRAM mechanisms", Args: command.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return c.Run(cmd, false, func(ctx context.Context) error {
				users, err := client.AllUsers(ctx, c.Kafka)
				if err != nil {
					return err
				}
				r, rows := command.Result{}, []userRow{}
				for _, u := range users.Sorted() {
					if u.Err != nil {
						return fmt.Errorf("cannot describe user %s: %s", u.User, c.KafkaErrorText(u.Err, u.ErrMessage))
					}
					rows, r.Names = append(rows, newUserRow(u.User, u.CredInfos)), append(r.Names, u.User)
				}
				r.Value = rows
				r.Table = func(t *command.Table) {
					if len(rows) == 0 {
						t.Line("no users")
						return
					}
					t.Head("NAME", "MECHANISMS")
					for _, row := range rows {
						t.Row(row.Name, row)
					}
				}
				return c.Print(r)
			})
		},
	}
}

// newPassword has the flags of the commands that set a password.
type newPassword struct {
	file       string
	iterations int32
}

func (p *newPassword) add(cmd *cobra.Command) {
	command.TextVar(cmd.Flags(), &p.file, "password-file", "", "file", "read the password from the first line of this file; - is standard input")
	cmd.Flags().Int32Var(&p.iterations, "iterations", sasl.DefaultIterations, "SCRAM iteration count, from 4096 to 16384")
}

// read returns the password: from the file, a person, or standard input.
func (p *newPassword) read(c *connection, cmd *cobra.Command, user string) (string, error) {
	if p.file == "" && c.AtTerminal() {
		password, err := c.AskSecret(cmd.Context(), fmt.Sprintf("new password for %s: ", user))
		if err != nil {
			return "", err
		}
		again, err := c.AskSecret(cmd.Context(), "repeat the password: ")
		if err == nil && again != password {
			err = errors.New("the passwords do not match; nothing was changed")
		}
		return password, err
	}
	in, name := c.In, "standard input"
	if p.file != "" && p.file != "-" {
		f, err := os.Open(p.file)
		if err != nil {
			return "", command.Usagef("cannot read --password-file %s: %v", p.file, errors.Unwrap(err))
		}
		defer f.Close()
		in, name = f, p.file
	}
	content, err := text.ReadSmall(in)
	if err != nil {
		return "", command.Usagef("cannot read the password from %s: %v", name, err)
	}
	password, _, _ := strings.Cut(content, "\n")
	if password == "" {
		return "", command.Usagef("the password on the first line of %s is empty", name)
	}
	return password, nil
}

// set sets a password for each mechanism. One request has a user once, so there is one for each.
func (p *newPassword) set(ctx context.Context, c *connection, user, password string, mechanisms []metadata.ScramMechanism) (userRow, error) {
	row := userRow{Name: user}
	for _, m := range mechanisms {
		if err := client.SetPassword(ctx, c.Admin, user, password, m, p.iterations); err != nil {
			return row, fmt.Errorf("cannot set the password of %s for %s: %w", user, m, c.Explain(err))
		}
		row.Mechanisms = append(row.Mechanisms, userMechanism{m.String(), p.iterations})
	}
	return row, nil
}

func (c *connection) userCreate() *cobra.Command {
	var p newPassword
	var only string
	cmd := &cobra.Command{
		Use:   "create NAME",
		Short: "Create a user with a password",
		Example: "  chronik-server user create alice\n" +
			"  chronik-server user create billing --password-file /run/secrets/billing",
		Args: command.RangeArgs(1, 1, "a user name"),
	}
	p.add(cmd)
	command.ChoiceVar(cmd.Flags(), &only, "mechanism", "", "SCRAM mechanism of the credential; PLAIN works with any", "all", metadata.ScramSHA256.String(), metadata.ScramSHA512.String())
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if name, typed := strings.CutPrefix(args[0], "User:"); typed {
			return command.Usagef("%s: the prefix is only used in ACLs; create the user as %s", args[0], name)
		}
		mechanisms := slices.DeleteFunc(slices.Clone(metadata.ScramMechanisms), func(m metadata.ScramMechanism) bool { return only != "all" && only != m.String() })
		return c.setPassword(cmd, &p, args[0], "created", func(has []metadata.ScramMechanism) ([]metadata.ScramMechanism, error) {
			if len(has) > 0 {
				return nil, fmt.Errorf("user %s already exists; change the password with 'chronik-server user passwd %s'", args[0], text.ShellWord(args[0]))
			}
			return mechanisms, nil
		})
	}
	return cmd
}

func (c *connection) userPasswd() *cobra.Command {
	var p newPassword
	cmd := &cobra.Command{
		Use:               "passwd NAME",
		Short:             "Change a user's password; existing connections stay open",
		Args:              command.RangeArgs(1, 1, "a user name"),
		ValidArgsFunction: c.CompleteArgs(userNames),
	}
	p.add(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		return c.setPassword(cmd, &p, args[0], "changed the password of", func(has []metadata.ScramMechanism) ([]metadata.ScramMechanism, error) {
			if len(has) == 0 {
				return nil, command.NotFoundf("user %s has no SCRAM credential; 'chronik-server user list' lists the users", args[0])
			}
			return has, nil // the old password must not stay valid for any of them
		})
	}
	return cmd
}

// setPassword sets the password of a user for the mechanisms that choose returns, given those that the user has.
func (c *connection) setPassword(cmd *cobra.Command, p *newPassword, user, done string, choose func(has []metadata.ScramMechanism) ([]metadata.ScramMechanism, error)) error {
	if p.iterations < 4096 || p.iterations > 16384 {
		return command.Usagef("--iterations %d: must be between 4096 and 16384", p.iterations)
	}
	if err := command.Filled(cmd, "password-file"); err != nil {
		return err
	}
	c.Alters = true
	var mechanisms []metadata.ScramMechanism
	err := c.Run(cmd, false, func(ctx context.Context) error {
		has, err := client.Mechanisms(ctx, c.Admin, user)
		if err == nil {
			mechanisms, err = choose(has)
		}
		return err
	})
	if err != nil {
		return err
	}
	password, err := p.read(c, cmd, user) // between two connections, because a person may take time
	if err != nil {
		return err
	}
	return c.Run(cmd, false, func(ctx context.Context) error {
		row, err := p.set(ctx, c, user, password, mechanisms)
		if err != nil && len(row.Mechanisms) > 0 {
			c.Notef("chronik-server: the password of %s was set for %s, but possibly not for the other mechanisms; "+
				"run 'chronik-server user delete %s' and create the user again", user, row, text.ShellWord(user))
		}
		if err != nil {
			return err
		}
		return c.Print(command.Result{Value: row, Names: []string{user}, Table: func(t *command.Table) { t.Line("%s %s, for %s", done, user, row) }})
	})
}

func (c *connection) userDelete() *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use:               "delete NAME...",
		Short:             "Delete users and close their connections",
		Long:              "Deletes users and closes their connections. Their ACLs remain, and apply again if a user of the same name is created.",
		Args:              command.RangeArgs(1, 0, "a user name"),
		ValidArgsFunction: c.CompleteArgs(userNames),
	}
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask for confirmation")
	cmd.RunE = func(cmd *cobra.Command, names []string) error {
		if !yes {
			if err := c.Confirm(cmd.Context(), fmt.Sprintf("delete %s?", strings.Join(names, ", "))); err != nil {
				return err
			}
		}
		c.Alters = true
		return c.Run(cmd, false, func(ctx context.Context) error { return c.deleteUsers(ctx, names) })
	}
	return cmd
}

func (c *connection) deleteUsers(ctx context.Context, names []string) error {
	deleted := []string{}
	var failed error
	for _, name := range names {
		has, err := client.Mechanisms(ctx, c.Admin, name)
		if err == nil && len(has) == 0 {
			err = command.NotFoundf("user %s has no SCRAM credential", name)
		}
		user, mechanism := c.Login()
		own := func(m metadata.ScramMechanism) bool { return user == name && m.String() == mechanism }
		last := len(has) - 1
		if at := slices.IndexFunc(has, own); at >= 0 { // who deletes himself is let in until then
			has[at], has[last] = has[last], has[at]
		}
		for i, m := range has {
			if err != nil {
				break
			}
			err = client.DeletePassword(ctx, c.Admin, name, m)
			if user == name && i == last && errors.Is(err, kerr.SaslAuthenticationFailed) {
				err = nil // the deletion has closed the connection, before its answer
			}
			if err != nil {
				err = fmt.Errorf("cannot delete %s: %w", name, c.Explain(err))
			}
		}
		if err != nil {
			err = c.Explain(err)
			_ = c.Failf("%v", err)
			failed = command.Exit(command.ExitCode(err))
			continue
		}
		deleted = append(deleted, name)
	}
	return errors.Join(c.Print(command.Result{Value: deleted, Names: deleted, Table: func(t *command.Table) {
		for _, name := range deleted {
			t.Line("deleted %s", name)
		}
	}}), failed)
}

func userNames(ctx context.Context, adm *kadm.Client) ([]string, error) {
	users, err := adm.DescribeUserSCRAMs(ctx)
	var names []string
	for _, u := range users.Sorted() {
		names = append(names, u.User)
	}
	return names, err
}
