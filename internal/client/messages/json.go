package messages

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"reflect"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/schema"
)

// RecordJSON is a record as JSON: bytes as text where they are UTF-8, else as base64 under another name.
type RecordJSON struct {
	Topic     string       `json:"topic"`
	Partition int32        `json:"partition"`
	Offset    int64        `json:"offset"`
	Timestamp timestamp    `json:"timestamp"`
	Key       *string      `json:"key"`
	KeyBytes  []byte       `json:"keyBase64,omitempty"`
	Value     *string      `json:"value"`
	ValueRaw  []byte       `json:"valueBase64,omitempty"`
	Headers   []headerJSON `json:"headers,omitempty"`
	// KeySchemaInHeader means that Key was decoded with the schema of a header, which Headers omits.
	KeySchemaInHeader bool `json:"keySchemaInHeader,omitempty"`
}

type headerJSON struct {
	Key      string  `json:"key"`
	Value    *string `json:"value"`
	ValueRaw []byte  `json:"valueBase64,omitempty"`
}

// JSON returns the form of a record that a JSONReader reads back unchanged, unless its timestamp is out of range.
func JSON(r *kgo.Record) RecordJSON {
	j := RecordJSON{Topic: r.Topic, Partition: r.Partition, Offset: r.Offset, Timestamp: timestamp(r.Timestamp)}
	j.Key, j.KeyBytes = client.TextOrBytes(r.Key)
	j.Value, j.ValueRaw = client.TextOrBytes(r.Value)
	for _, h := range r.Headers {
		hj := headerJSON{Key: h.Key}
		hj.Value, hj.ValueRaw = client.TextOrBytes(h.Value)
		j.Headers = append(j.Headers, hj)
	}
	return j
}

// timestamp is a record's time: as RFC 3339 has it, or, where a client has written a year above 9999, in milliseconds.
type timestamp time.Time

// MarshalJSON implements json.Marshaler.
func (t timestamp) MarshalJSON() ([]byte, error) {
	utc := time.Time(t).UTC()
	if year := utc.Year(); year < 0 || year > 9999 {
		return fmt.Appendf(nil, "%d", utc.UnixMilli()), nil
	}
	return utc.MarshalJSON()
}

// UnmarshalJSON implements json.Unmarshaler.
func (t *timestamp) UnmarshalJSON(b []byte) error {
	if string(b) == "null" {
		return nil
	}
	if millis, err := strconv.ParseInt(string(b), 10, 64); err == nil {
		*t = timestamp(time.UnixMilli(millis))
		return nil
	}
	for _, layout := range []string{time.RFC3339, "2006-01-02 15:04:05Z07:00", "2006-01-02T15:04:05Z0700"} {
		if at, err := time.Parse(`"`+layout+`"`, string(b)); err == nil {
			*t = timestamp(at)
			return nil
		}
	}
	return fmt.Errorf("invalid timestamp %s; expected \"2026-01-02T03:04:05Z\" or milliseconds", b)
}

// checkRange rejects a time that the client library would replace with another, because it converts times to nanoseconds.
func (t timestamp) checkRange() error {
	at := time.Time(t)
	if at.IsZero() || time.Unix(0, at.UnixNano()).Equal(at) {
		return nil
	}
	return fmt.Errorf("timestamp %d ms is outside the years 1678 to 2261; convert it to milliseconds, or remove it to use the current time", at.UnixMilli())
}

// JSONReader reads records as consume --format json writes them, one after the other.
type JSONReader struct {
	// EncodesKeys means that a serde.Encoder receives the records. KeySchemaInHeader then becomes a header for it to replace.
	EncodesKeys bool

	text textBehind
	d    *json.Decoder
}

// NewJSONReader returns a reader of the records in UTF-8 text.
func NewJSONReader(in io.Reader) *JSONReader {
	r := &JSONReader{text: textBehind{in: in, line: 1}}
	r.d = json.NewDecoder(&r.text)
	r.d.DisallowUnknownFields()
	return r
}

// Next reads a record. Where it came from is not where it goes: topic, partition and offset are passed over.
func (r *JSONReader) Next() (*kgo.Record, error) {
	r.text.drop(r.d.InputOffset())
	var j *RecordJSON
	err := r.d.Decode(&j)
	if errors.Is(err, io.EOF) {
		return nil, io.EOF
	}
	if err == nil && j == nil {
		err = &json.UnmarshalTypeError{Value: "null", Type: reflect.TypeFor[RecordJSON]()}
	}
	if err == nil && !utf8.Valid(r.text.until(r.d.InputOffset())) {
		err = errors.New("the input is not valid UTF-8; convert it, or use valueBase64 for binary data")
	}
	if err == nil {
		err = j.Timestamp.checkRange()
	}
	if err != nil {
		var syntax *json.SyntaxError
		if errors.As(err, &syntax) {
			r.text.drop(syntax.Offset - 1)
		} else {
			r.text.drop(r.text.from + int64(len(r.text.text)-len(bytes.TrimLeft(r.text.text, " \t\r\n"))))
		}
		return nil, fmt.Errorf("line %d: %w", r.text.line, jsonReason(err))
	}
	out := &kgo.Record{Timestamp: time.Time(j.Timestamp), Key: eitherOf(j.Key, j.KeyBytes), Value: eitherOf(j.Value, j.ValueRaw)}
	for _, h := range j.Headers {
		out.Headers = append(out.Headers, kgo.RecordHeader{Key: h.Key, Value: eitherOf(h.Value, h.ValueRaw)})
	}
	if r.EncodesKeys && j.KeySchemaInHeader && out.Key != nil {
		out.Headers = append(out.Headers, kgo.RecordHeader{Key: schema.KeyHeader, Value: schema.AppendGUID(nil, schema.GUID{})})
	}
	return out, nil
}

func eitherOf(text *string, raw []byte) []byte {
	if text != nil {
		return []byte(*text)
	}
	return raw
}

// jsonReason makes the text of an error of encoding/json for the author of the file.
func jsonReason(err error) error {
	var wrong *json.UnmarshalTypeError
	var base base64.CorruptInputError
	text := err.Error()
	switch {
	case errors.Is(err, io.ErrUnexpectedEOF):
		return errors.New("the input ends in the middle of a record")
	case errors.As(err, &base):
		return errors.New("a value is not valid base64")
	case errors.As(err, &wrong) && wrong.Field == "":
		return fmt.Errorf(`got a JSON %s; expected an object, such as {"key":"k","value":"v"}`, wrong.Value)
	case errors.As(err, &wrong):
		want := map[reflect.Kind]string{reflect.String: "a string", reflect.Slice: "an array", reflect.Struct: "an object"}[wrong.Type.Kind()]
		if want == "" {
			want = "a number"
		}
		return fmt.Errorf("%s is a JSON %s, but must be %s", wrong.Field, wrong.Value, want)
	}
	if strings.HasSuffix(text, `unknown field "keyFormat"`) {
		return errors.New("this is an export of decoded records; export the original bytes instead")
	}
	if _, name, ok := strings.Cut(text, "unknown field "); ok {
		return fmt.Errorf("unknown field %s%s; the fields of a record are timestamp, key, keyBase64, value, valueBase64 and headers", name, kcatFields[strings.Trim(name, `"`)])
	}
	return errors.New(strings.TrimPrefix(text, "json: "))
}

// kcatFields has the names for fields that kcat -J calls otherwise.
var kcatFields = map[string]string{"payload": ": use value for kcat's payload", "ts": ": use timestamp for kcat's ts", "tstype": ": omit it"}

// textBehind is a reader that keeps the text that was read, until it is dropped, and counts its lines.
type textBehind struct {
	in   io.Reader
	text []byte
	from int64 // where text begins in the input
	line int   // the line of that place, from 1
}

func (t *textBehind) Read(p []byte) (int, error) {
	n, err := t.in.Read(p)
	t.text = append(t.text, p[:n]...)
	return n, err
}

// until returns the text before a place in the input.
func (t *textBehind) until(offset int64) []byte {
	return t.text[:min(max(offset-t.from, 0), int64(len(t.text)))]
}

// drop forgets the text before a place in the input.
func (t *textBehind) drop(offset int64) {
	gone := t.until(offset)
	t.line += bytes.Count(gone, []byte("\n"))
	t.from += int64(len(gone))
	t.text = t.text[len(gone):]
}
