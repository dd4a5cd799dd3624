package records

import (
	"encoding/json"
	"fmt"
	"io"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/ops/messages"
)

// recordPrinter returns the function that writes one record in the format of --format. form is the function for table.
func recordPrinter(w io.Writer, format string, form appendRecord) func(r *kgo.Record) error {
	switch format {
	case "json":
		e := json.NewEncoder(w) // one line a record, so that a stream can be read as it comes
		e.SetEscapeHTML(false)
		return func(r *kgo.Record) error { return e.Encode(messages.JSON(r)) }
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
