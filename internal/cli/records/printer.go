package records

import (
	"encoding/json"
	"fmt"
	"io"
	"sync"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client/messages"
)

// printer returns the function that prints the record that the selection has just accepted.
func (s *consuming) printer(cmd *cobra.Command, c *connection) (func(*kgo.Record) error, error) {
	if s.export != "" {
		for _, name := range []string{"format", "layout", "key-separator", "delimiter", "null", "encoding"} {
			if cmd.Flags().Changed(name) {
				return nil, command.Usagef("--export and --%s are mutually exclusive", name)
			}
		}
		write, err := messages.NewExporter(s.out, s.export)
		return func(r *kgo.Record) error { return write(messages.Record{Record: r}, &s.selection.decoded) }, err
	}
	s.selection.reproducible = c.Format == "json"
	form, err := s.form(cmd)
	show := recordPrinter(s.out, c.Format, form, s.selection.toJSON)
	if c.Format != "json" || s.committed || s.share.enabled {
		return show, err
	}
	warn := sync.OnceFunc(func() {
		c.Warn("the output may include aborted records, which 'produce --json' would commit; add --read-committed to skip them")
	})
	return func(r *kgo.Record) error {
		if r.Attrs.IsTransactional() {
			warn()
		}
		return show(r)
	}, err
}

// recordPrinter returns the function that writes one record in the format of --format. form is the function for table.
func recordPrinter(w io.Writer, format string, form appendRecord, toJSON func(*kgo.Record) messages.RecordJSON) func(r *kgo.Record) error {
	switch format {
	case "json":
		e := json.NewEncoder(w) // one line a record, so that a stream can be read as it comes
		e.SetEscapeHTML(false)
		return func(r *kgo.Record) error { return e.Encode(toJSON(r)) }
	case "yaml":
		return func(r *kgo.Record) error {
			if _, err := io.WriteString(w, "---\n"); err != nil {
				return err
			}
			return command.WriteYAML(w, messages.JSON(r))
		}
	case "name":
		return func(r *kgo.Record) error {
			_, err := fmt.Fprintf(w, "%s-%d@%d\n", r.Topic, r.Partition, r.Offset)
			return err
		}
	}
	var b []byte
	return func(r *kgo.Record) error {
		b = form(b[:0], r)
		_, err := w.Write(b)
		return err
	}
}
