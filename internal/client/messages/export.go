package messages

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"unicode"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/serde"
)

// Exporter writes one record to a file.
type Exporter func(Record, *serde.Decoded) error

// NewExporter starts a file of decoded records in the format "jsonl" or "csv". The empty format keeps the original
// bytes for a JSONReader, and therefore omits records that are not committed: producing them would commit them.
func NewExporter(w io.Writer, format string) (Exporter, error) {
	lines := json.NewEncoder(w)
	lines.SetEscapeHTML(false)
	switch format {
	case "":
		return func(r Record, _ *serde.Decoded) error {
			if r.Outcome != Committed {
				return nil
			}
			return lines.Encode(JSON(r.Record))
		}, nil
	case "jsonl":
		return func(r Record, d *serde.Decoded) error { return lines.Encode(newDecodedJSON(r, d)) }, nil
	case "csv": // Excel needs the byte order mark to recognize UTF-8
		_, err := io.WriteString(w, "\uFEFFtopic,partition,offset,timestamp,key,key_format,value,value_format,headers,transaction,problem\r\n")
		return func(r Record, d *serde.Decoded) error { return writeRow(w, r, d) }, err
	}
	return nil, client.Invalidf("unknown export format %q; expected jsonl or csv", format)
}

// Export writes all matching records, partition by partition.
func (q *Query) Export(ctx context.Context, write Exporter, ranges []Range) error {
	for _, span := range ranges {
		if err := q.scan(ctx, span, new(Tally), write); err != nil {
			return err
		}
	}
	return nil
}

// decodedJSON is a record for people and for tools such as jq. Its format fields keep a JSONReader from accepting it.
type decodedJSON struct {
	Topic       string       `json:"topic"`
	Partition   int32        `json:"partition"`
	Offset      int64        `json:"offset"`
	Timestamp   timestamp    `json:"timestamp"`
	KeyFormat   serde.Format `json:"keyFormat"`
	Key         any          `json:"key"`
	ValueFormat serde.Format `json:"valueFormat"`
	Value       any          `json:"value"`
	Headers     []headerJSON `json:"headers,omitempty"`
	Transaction Outcome      `json:"transaction,omitempty"`
	Problem     string       `json:"problem,omitempty"`
}

func newDecodedJSON(r Record, d *serde.Decoded) decodedJSON {
	j := decodedJSON{
		Topic: r.Topic, Partition: r.Partition, Offset: r.Offset, Timestamp: timestamp(r.Timestamp),
		Headers: JSON(&kgo.Record{Headers: d.Headers}).Headers, Transaction: r.Outcome,
	}
	j.Key, j.KeyFormat = exported(d.Key)
	j.Value, j.ValueFormat = exported(d.Value)
	if err := d.Problem(); err != nil {
		j.Problem = err.Error()
	}
	return j
}

// exported returns nil, a string or a json.RawMessage.
func exported(p serde.Payload) (any, serde.Format) {
	switch format := p.Format(); {
	case format == serde.Null:
		return nil, format
	case format == serde.Binary:
		return fmt.Sprintf("%x", p.Data), format
	case format.IsJSON():
		return json.RawMessage(serde.Unescape(p.Shown())), format
	default:
		return string(p.Data), format
	}
}

// writeRow quotes every cell, unlike encoding/csv, because some spreadsheets also split at semicolons and tabs.
func writeRow(w io.Writer, r Record, d *serde.Decoded) error {
	j := newDecodedJSON(r, d)
	at, err := j.Timestamp.MarshalJSON()
	if err != nil {
		return err
	}
	headers, err := json.Marshal(client.NonNil(j.Headers))
	if err != nil {
		return err
	}
	row := fmt.Appendf(nil, "%s,%d,%d", cell(j.Topic), j.Partition, j.Offset)
	for _, value := range []any{bytes.Trim(at, `"`), j.Key, j.KeyFormat, j.Value, j.ValueFormat, serde.Unescape(headers), j.Transaction, j.Problem} {
		if row = append(row, ','); value != nil {
			row = append(row, cell(fmt.Sprintf("%s", value))...)
		}
	}
	_, err = w.Write(append(row, "\r\n"...))
	return err
}

// cell quotes a text, and puts an apostrophe before anything that a spreadsheet could evaluate. Where the list
// separator is a semicolon, Excel ignores the quotes, so a cell can also start after a semicolon or a line break.
func cell(text string) string {
	if strings.HasPrefix(text, "-") && json.Valid([]byte(text)) { // a negative number
		return `"` + text + `"`
	}
	var b strings.Builder
	b.WriteByte('"')
	atStart := true
	for _, r := range text {
		if atStart && strings.ContainsRune("=+-@＝＋－＠", r) {
			b.WriteByte('\'')
		}
		if b.WriteRune(r); r == '"' {
			b.WriteByte('"')
		}
		atStart = r == ';' || r == '\n' || r == '\r' || atStart && (r == '"' || r == ' ' || !unicode.IsPrint(r))
	}
	b.WriteByte('"')
	return b.String()
}
