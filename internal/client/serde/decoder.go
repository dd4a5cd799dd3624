package serde

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/schema"
)

// Decoder selects and applies the schemas of records. The zero value decodes nothing. It is safe for concurrent use.
type Decoder struct {
	Registry *Registry
	// Keys and Values hold local schemas by topic, which take precedence over the registry. The schema of "" applies
	// to all other topics.
	Keys, Values map[string]*Schema
	// TypeNames names the Protobuf message of each payload and each Avro record, so that they keep their types in
	// another version of the schema.
	TypeNames bool

	keyAs, valueAs, headersAs choice
}

// WithChoices returns a decoder that applies one of Choices to each part of a record, instead of any schema.
func (d *Decoder) WithChoices(key, value, headers string) (*Decoder, error) {
	keyAs, errKey := parseChoice(key)
	valueAs, errValue := parseChoice(value)
	headersAs, errHeaders := parseChoice(headers)
	return &Decoder{d.Registry, d.Keys, d.Values, d.TypeNames, keyAs, valueAs, headersAs}, cmp.Or(errKey, errValue, errHeaders)
}

// UsesSchemas reports whether a schema can apply to keys or to values.
func (d *Decoder) UsesSchemas() bool {
	return d.keyAs == "" && (d.Registry != nil || len(d.Keys) > 0) || d.valueAs == "" && (d.Registry != nil || len(d.Values) > 0)
}

// Decoded is the content of a record after decoding.
type Decoded struct {
	Key, Value Payload
	Headers    []kgo.RecordHeader
}

// Problem returns why the key or the value is not fully decoded, or nil.
func (d *Decoded) Problem() error {
	return cmp.Or(d.Value.Err, d.Key.Err, d.Value.Warning, d.Key.Warning)
}

// StaleHeaders returns the names of the headers that would select a schema for a part of r that decoding has changed.
func (d *Decoded) StaleHeaders(r *kgo.Record) (names []string) {
	if !bytes.Equal(d.Key.Data, r.Key) {
		names = append(names, schema.KeyHeader)
	}
	if !bytes.Equal(d.Value.Data, r.Value) {
		names = append(names, schema.ValueHeader)
	}
	return names
}

// Decode decodes all parts of a record. Headers differ in type, so those that the choice does not fit stay as they are.
func (d *Decoder) Decode(ctx context.Context, r *kgo.Record) Decoded {
	headers := r.Headers
	if d.headersAs != "" {
		headers = slices.Clone(headers)
		for i, h := range headers {
			headers[i].Value = d.headersAs.apply(h.Value).Data
		}
	}
	return Decoded{d.Key(ctx, r), d.Value(ctx, r), headers}
}

// Key decodes the key of a record.
func (d *Decoder) Key(ctx context.Context, r *kgo.Record) Payload {
	if d.keyAs != "" {
		return d.keyAs.apply(r.Key)
	}
	p := d.withNames(d.decode(ctx, d.Keys, origin{r.Topic, schema.KeyHeader}, r.Key, r.Headers))
	if p.exact != nil { // partitioning and compaction compare the bytes of keys
		p.Data, p.Unwrapped = p.exact, &Payload{Data: p.Data}
	}
	return p
}

// Value decodes the value of a record.
func (d *Decoder) Value(ctx context.Context, r *kgo.Record) Payload {
	if d.valueAs != "" {
		return d.valueAs.apply(r.Value)
	}
	return d.withNames(d.decode(ctx, d.Values, origin{r.Topic, schema.ValueHeader}, r.Value, r.Headers))
}

func (d *Decoder) withNames(p Payload) Payload {
	if !d.TypeNames || p.named == nil {
		return p
	}
	return p.named(p)
}

// origin identifies the keys or the values of a topic.
type origin struct {
	topic  string
	header string // the name of the header that may identify their schema
}

// subject returns the subject that serializers use by default.
func (o origin) subject() string {
	if o.header == schema.KeyHeader {
		return o.topic + "-key"
	}
	return o.topic + "-value"
}

func (d *Decoder) decode(ctx context.Context, files map[string]*Schema, from origin, data []byte, headers []kgo.RecordHeader) Payload {
	local := cmp.Or(files[from.topic], files[""])
	if data == nil || local == nil && d.Registry == nil {
		return Payload{Data: data}
	}
	frame, body, framed := findFrame(headers, from.header, data)
	if local != nil {
		p := local.applyFile(data, body, frame, framed)
		p.InHeader = frame.InHeader
		return p
	}
	if !framed {
		return Payload{Data: data}
	}
	s, err := d.Registry.schema(ctx, frame.Key, from)
	p := Payload{Data: data, Err: err}
	if err == nil {
		p = s.apply(data, body, true)
		p.InHeader = frame.InHeader
	}
	if len(data) != 8 || frame.InHeader {
		return p
	}
	// A big-endian integer can start like a prefix, and its last three bytes can fit that schema by chance.
	problem := cmp.Or(p.Err, p.Warning)
	if problem == nil && from.header == schema.KeyHeader && s.onlyForValues() {
		problem = fmt.Errorf("the key starts with the ID of %s, which is registered only for values", s.Name)
	}
	if problem != nil {
		return Payload{Data: data, Schema: s, Err: fmt.Errorf("%w; if these 8 bytes are an integer, select the int decoder", problem)}
	}
	return p
}

// applyFile decodes data that may have a frame. Plain Avro can start like a prefix, so the reading that fits decides.
func (s *Schema) applyFile(data, body []byte, frame schema.Frame, framed bool) Payload {
	plain := s.apply(data, data, false)
	if !framed {
		return plain
	}
	p := s.apply(data, body, true)
	switch {
	case frame.InHeader || plain.Err != nil || plain.Warning != nil:
	case p.Err != nil || p.Warning != nil:
		return plain
	default:
		p.Warning = fmt.Errorf("the data fits %s with and without its first 5 bytes, which were read as schema ID %d", s.Name, frame.ID)
	}
	return p
}

// SchemaID returns the id in data that looks like Confluent's wire format. Ids are positive, which excludes small
// big-endian integers.
func SchemaID(data []byte) (id int, ok bool) {
	f, _, _ := schema.ParseFrame(nil, data)
	return int(f.ID), f.ID != 0
}

// findFrame finds the schema in the last header of a name, or else in a prefix with an id. Too much binary data starts like
// a prefix with a GUID. It moves Protobuf's message indexes from a header to the front of the body, where a prefix has them.
func findFrame(headers []kgo.RecordHeader, name string, data []byte) (f schema.Frame, body []byte, ok bool) {
	var header []byte
	for _, h := range headers {
		if h.Key == name {
			header = h.Value
		}
	}
	if f, _, err := schema.ParseFrame(header, nil); err == nil {
		return f, slices.Concat(f.Indexes, data), true
	}
	f, body, _ = schema.ParseFrame(nil, data)
	return f, body, f.ID != 0
}
