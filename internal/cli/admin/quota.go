package admin

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/config"
)

// QuotaCommand makes the command for quotas.
func QuotaCommand(g *command.Globals) *cobra.Command {
	cmd := &cobra.Command{Use: "quota", Short: "List, set and delete client quotas"}
	c := &connection{command.NewClient(g, cmd)}
	return command.WithSubcommands(cmd, c.quotaList(), c.quotaSet(), c.quotaDelete())
}

// quotaKinds are Kafka's names for the kinds of entities with quotas, by flag.
var quotaKinds = []struct{ flag, kind string }{{"user", "user"}, {"client", "client-id"}, {"ip", "ip"}}

// quotaFlags name the entity of quotas.
type quotaFlags struct {
	names    [3]string // in the order of quotaKinds
	defaults []string
}

func (f *quotaFlags) add(c *connection, cmd *cobra.Command) {
	flags := cmd.Flags()
	command.TextVar(flags, &f.names[0], "user", "", "name", "select this user; unauthenticated clients are ANONYMOUS")
	command.TextVar(flags, &f.names[1], "client", "", "id", "select this client ID; with --user, only that user's clients")
	command.TextVar(flags, &f.names[2], "ip", "", "address", "select this IP address")
	flags.StringSliceVar(&f.defaults, "default", nil, "select the default entity of these `types`: user, client, ip")
	_ = cmd.RegisterFlagCompletionFunc("user", c.CompleteFlag(userNames))
	_ = cmd.RegisterFlagCompletionFunc("default", cobra.FixedCompletions([]string{"user", "client", "ip"}, cobra.ShellCompDirectiveNoFileComp))
}

// entity returns the entity that the flags name, an empty one without flags.
func (f *quotaFlags) entity(cmd *cobra.Command) (kadm.ClientQuotaEntity, error) {
	var e kadm.ClientQuotaEntity
	for i, k := range quotaKinds {
		named, byDefault := cmd.Flags().Changed(k.flag), slices.Contains(f.defaults, k.flag)
		switch {
		case named && byDefault:
			return nil, command.Usagef("--%s %s and --default %s are mutually exclusive", k.flag, f.names[i], k.flag)
		case named && f.names[i] == "":
			return nil, command.Usagef("--%s is empty; specify a name, or use --default %s", k.flag, k.flag)
		case named:
			e = append(e, kadm.ClientQuotaEntityComponent{Type: k.kind, Name: &f.names[i]})
		case byDefault:
			e = append(e, kadm.ClientQuotaEntityComponent{Type: k.kind})
		}
	}
	for _, d := range f.defaults {
		if d != "user" && d != "client" && d != "ip" {
			return nil, command.Usagef("--default %s: must be user, client or ip", d)
		}
	}
	return e, nil
}

// quotaRow is the quotas of one entity.
type quotaRow struct {
	Entity []quotaPart        `json:"entity"`
	Quotas map[string]float64 `json:"quotas"`
}

type quotaPart struct {
	Type string  `json:"type"`
	Name *string `json:"name"` // null: the default
}

func newQuotaRow(e kadm.ClientQuotaEntity) quotaRow {
	r := quotaRow{Quotas: map[string]float64{}}
	for _, k := range quotaKinds {
		for _, part := range e {
			if part.Type == k.kind {
				r.Entity = append(r.Entity, quotaPart(part))
			}
		}
	}
	return r
}

// String writes an entity as the flags do that name it.
func (r quotaRow) String() string {
	words := make([]string, len(r.Entity))
	for i, part := range r.Entity {
		flag := strings.TrimSuffix(part.Type, "-id")
		if part.Name == nil {
			words[i] = "--default " + flag
		} else {
			words[i] = "--" + flag + " " + *part.Name
		}
	}
	return strings.Join(words, " ")
}

func (c *connection) quotaList() *cobra.Command {
	var f quotaFlags
	cmd := &cobra.Command{
		Use:     "list",
		Short:   "List quotas, optionally filtered by entity",
		Example: "  chronik-server quota list\n  chronik-server quota list --user alice",
		Args:    command.NoArgs,
	}
	f.add(c, cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		e, err := f.entity(cmd)
		if err != nil {
			return err
		}
		var filter []kadm.DescribeClientQuotaComponent
		for _, part := range e {
			match := kadm.DescribeClientQuotaComponent{Type: part.Type, MatchName: part.Name, MatchType: kmsg.QuotasMatchTypeExact}
			if part.Name == nil {
				match.MatchType = kmsg.QuotasMatchTypeDefault
			}
			filter = append(filter, match)
		}
		return c.Run(cmd, false, func(ctx context.Context) error {
			found, err := c.Admin.DescribeClientQuotas(ctx, false, filter)
			if err != nil {
				return err
			}
			rows := []quotaRow{}
			for _, q := range found {
				r := newQuotaRow(q.Entity)
				for _, v := range q.Values {
					r.Quotas[v.Key] = v.Value
				}
				rows = append(rows, r)
			}
			slices.SortFunc(rows, func(a, b quotaRow) int { return strings.Compare(a.String(), b.String()) })
			r := command.Result{Value: rows, Table: func(t *command.Table) { quotaTable(t, rows) }}
			for _, row := range rows {
				r.Names = append(r.Names, row.String())
			}
			return c.Print(r)
		})
	}
	return cmd
}

func quotaTable(t *command.Table, rows []quotaRow) {
	if len(rows) == 0 {
		t.Line("no quotas")
		return
	}
	t.Head("OF", "QUOTA", "VALUE")
	for _, r := range rows {
		for _, name := range slices.Sorted(maps.Keys(r.Quotas)) {
			t.Row(r, name, strconv.FormatFloat(r.Quotas[name], 'f', -1, 64))
		}
	}
}

func (c *connection) quotaSet() *cobra.Command {
	return c.quotaAlter(&cobra.Command{
		Use:   "set NAME=VALUE...",
		Short: "Set quotas of a user, a client ID or an IP address",
		Long: "Sets quotas of a user, a client ID, a user's client ID, or an IP address.\n" + quotaNames() + "\n" +
			"The first match applies, in this order: the user with the client ID, the user with the default client ID, the user,\nthe same three for the default user, the client ID, the default client ID.",
		Example: "  chronik-server quota set producer_byte_rate=1048576 --client reports\n" +
			"  chronik-server quota set consumer_byte_rate=5000000 request_percentage=50 --default user",
		Args: command.RangeArgs(1, 0, "name=value"),
	}, "set", func(arg string) (op kadm.AlterClientQuotaOp, err error) {
		name, text, ok := strings.Cut(arg, "=")
		if text, err = client.WithoutUnit(name, text); err != nil {
			return op, err
		}
		value, err := strconv.ParseFloat(text, 64)
		if !ok || name == "" || err != nil {
			return op, command.Usagef("%s: expected name=number, such as producer_byte_rate=1048576", arg)
		}
		return kadm.AlterClientQuotaOp{Key: name, Value: value}, nil
	})
}

func (c *connection) quotaDelete() *cobra.Command {
	return c.quotaAlter(&cobra.Command{
		Use:     "delete NAME...",
		Short:   "Delete quotas, so that the next matching quota applies",
		Example: "  chronik-server quota delete producer_byte_rate --client reports",
		Args:    command.RangeArgs(1, 0, "a quota name"),
	}, "deleted", func(name string) (kadm.AlterClientQuotaOp, error) {
		return kadm.AlterClientQuotaOp{Key: name, Remove: true}, nil
	})
}

// quotaNames lists the names of the quotas.
func quotaNames() string {
	list := func(ofAddress bool) string {
		var names []string
		for _, p := range config.QuotaProperties(ofAddress) {
			names = append(names, p.Name)
		}
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("Quotas of users and clients: %s.\nQuotas of IP addresses: %s.", list(false), list(true))
}

// quotaAlter makes a command that changes quotas. change reads one argument, and done is the verb for the output.
func (c *connection) quotaAlter(cmd *cobra.Command, done string, change func(string) (kadm.AlterClientQuotaOp, error)) *cobra.Command {
	var f quotaFlags
	var dryRun bool
	f.add(c, cmd)
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "validate the change without applying it")
	cmd.ValidArgsFunction = completeQuotaNames
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		e, err := f.entity(cmd)
		if err == nil && len(e) == 0 {
			err = command.Usagef("quota %s needs an entity: --user, --client, --ip or --default", cmd.Name())
		}
		entry := kadm.AlterClientQuotaEntry{Entity: e}
		for _, arg := range args {
			op, wrong := change(arg)
			err = errors.Join(err, wrong)
			entry.Ops = append(entry.Ops, op)
		}
		if err != nil {
			return err
		}
		return c.Run(cmd, false, func(ctx context.Context) error {
			alter := c.Admin.AlterClientQuotas
			if dryRun {
				alter = c.Admin.ValidateAlterClientQuotas
			}
			changed, err := alter(ctx, []kadm.AlterClientQuotaEntry{entry})
			if err != nil {
				return err
			}
			row := newQuotaRow(e)
			if len(changed) != 1 {
				return fmt.Errorf("the AlterClientQuotas response for %s is empty", row)
			}
			if err := changed[0].Err; err != nil {
				return fmt.Errorf("cannot change the quotas of %s: %s", row, c.KafkaErrorText(err, changed[0].ErrMessage))
			}
			for _, op := range entry.Ops {
				if !op.Remove {
					row.Quotas[op.Key] = op.Value
				}
			}
			return c.Print(command.Result{Value: row, Names: []string{row.String()}, Table: func(t *command.Table) {
				if dryRun {
					t.Line("dry run: %s would be %s for %s", strings.Join(args, ", "), done, row)
				} else {
					t.Line("%s %s for %s", done, strings.Join(args, ", "), row)
				}
			}})
		})
	}
	return cmd
}

// completeQuotaNames completes the names of quotas, those of addresses where --ip is given.
func completeQuotaNames(cmd *cobra.Command, _ []string, prefix string) ([]cobra.Completion, cobra.ShellCompDirective) {
	var names []string
	for _, p := range config.QuotaProperties(cmd.Flags().Changed("ip")) {
		if strings.HasPrefix(p.Name, prefix) {
			names = append(names, p.Name)
		}
	}
	return names, cobra.ShellCompDirectiveNoFileComp
}
