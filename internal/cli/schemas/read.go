package schemas

import (
	"cmp"
	"context"
	"io"
	"os"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client/subjects"
	"github.com/chronik-stream/chronik/internal/platform/text"
)

func (c connection) list() *cobra.Command {
	var deleted bool
	cmd := &cobra.Command{
		Use: "list [SUBJECT]", Aliases: []string{"ls"},
		Short:   "List the subjects with their latest versions, or the versions of a subject",
		Example: "  chronik-server schema list\n  chronik-server schema list orders-value --deleted",
		Args:    command.RangeArgs(0, 1, "a subject"),
	}
	cmd.Flags().BoolVar(&deleted, "deleted", false, "include soft-deleted subjects or versions")
	return c.withRegistry(cmd, func(ctx context.Context, registry *subjects.Client, args []string) error {
		if len(args) == 1 {
			history, err := registry.History(ctx, args[0], deleted)
			if err != nil {
				return err
			}
			return c.Print(listing(history, func(e subjects.Entry) string { return strconv.Itoa(e.Number) }))
		}
		names, err := registry.Subjects(ctx, deleted)
		if err != nil {
			return err
		}
		if c.Format == "name" {
			return c.Print(command.Result{Names: names})
		}
		newest, err := registry.Newest(ctx, names)
		if err != nil {
			return err
		}
		return c.Print(listing(newest, func(e subjects.Entry) string { return e.Subject }))
	})
}

// row is a version without its content.
type row struct {
	Subject  string `json:"subject"`
	Version  int    `json:"version,omitempty"`
	ID       int    `json:"id,omitempty"`
	GUID     string `json:"guid,omitempty"`
	Type     string `json:"schemaType,omitempty"`
	Deleted  bool   `json:"deleted"`
	Unparsed bool   `json:"unparsed,omitempty"`
}

func rows(entries []subjects.Entry) []row {
	list := make([]row, len(entries))
	for i, e := range entries {
		list[i] = row{e.Subject, e.Number, e.ID, e.GUID, e.Type, e.Deleted, e.Unparsed}
	}
	return list
}

func listing(entries []subjects.Entry, name func(subjects.Entry) string) command.Result {
	result := command.Result{Value: rows(entries), Table: func(t *command.Table) {
		if len(entries) == 0 {
			t.Line("no subjects")
			return
		}
		t.Head("SUBJECT", "VERSION", "ID", "TYPE", "STATE")
		for _, e := range entries {
			switch {
			case e.Number == 0 && !e.Deleted:
				t.Row(e.Subject, "-", "-", "-", "denied")
			case e.Number == 0:
				t.Row(e.Subject, "-", "-", "-", "deleted")
			case e.Deleted:
				t.Row(e.Subject, e.Number, e.ID, e.Type, "deleted")
			case e.Unparsed:
				t.Row(e.Subject, e.Number, e.ID, e.Type, "unparsed")
			default:
				t.Row(e.Subject, e.Number, e.ID, e.Type, "active")
			}
		}
	}}
	for _, e := range entries {
		result.Names = append(result.Names, name(e))
	}
	return result
}

func (c connection) get() *cobra.Command {
	var (
		version versionFlag
		id      string
		deleted bool
	)
	cmd := &cobra.Command{
		Use:   "get [SUBJECT]",
		Short: "Print a schema",
		Long:  "Prints the text of a schema. --format json adds its ID, references, metadata and rules.",
		Example: "  chronik-server schema get orders-value\n" +
			"  chronik-server schema get orders-value --version 2 --format json\n" +
			"  chronik-server schema get --id 7",
		Args: command.RangeArgs(0, 1, "a subject"),
	}
	cmd.Flags().Var(&version, "version", "version of the subject (default: the latest)")
	cmd.Flags().BoolVar(&deleted, "deleted", false, "also find a soft-deleted version")
	command.TextVar(cmd.Flags(), &id, "id", "", "id|guid", "find the schema by its ID or GUID instead of a subject")
	return c.withRegistry(cmd, func(ctx context.Context, registry *subjects.Client, args []string) (err error) {
		var found subjects.Version
		switch number, errNumber := strconv.Atoi(id); {
		case (id == "") == (len(args) == 0) || id != "" && version != 0:
			return command.Usagef("schema get needs either a subject, optionally with --version, or --id")
		case id == "":
			found, err = registry.Version(ctx, args[0], cmp.Or(int(version), subjects.Latest), deleted)
		case errNumber == nil:
			found, err = registry.ByID(ctx, number)
		case len(id) == 36:
			found, err = registry.ByGUID(ctx, id)
		default:
			return command.Usagef("--id %s: expected a number or a GUID", id)
		}
		if err != nil {
			return err
		}
		if c.Format == "table" {
			return printText(c.Out, found.Pretty())
		}
		return c.Print(command.Result{Value: found, Names: []string{strconv.Itoa(found.ID)}})
	})
}

// printText writes a schema unchanged to a file or pipe, and with escaped control characters to a terminal.
func printText(w io.Writer, schema string) error {
	if f, ok := w.(*os.File); ok && term.IsTerminal(int(f.Fd())) {
		lines := strings.Split(strings.NewReplacer("\t", "    ", "\r\n", "\n").Replace(schema), "\n")
		for i, line := range lines {
			lines[i] = text.Printable(line)
		}
		schema = strings.Join(lines, "\n")
	}
	_, err := io.WriteString(w, schema)
	return err
}
