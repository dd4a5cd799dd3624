package serde

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Decoder selects and applies the schemas of records. The zero value decodes nothing. It is safe for concurrent use.
type Decoder struct {
	Registry *Registry
	// Keys and Values hold local schemas by topic, which take precedence over the registry. The schema of "" applies
	// to all other topics.
	Keys, Values map[string]*Schema

	keyAs, valueAs, headersAs choice
}

// WithChoices returns a decoder that applies one of Choices to each part of a record, instead of any schema.
func (d *Decoder) WithChoices(key, value, headers string) (*Decoder, error) {
	keyAs, errKey := parseChoice(key)
	valueAs, errValue := parseChoice(value)
	headersAs, errHeaders := parseChoice(headers)
	return &Decoder{d.Registry, d.Keys, d.Values, keyAs, valueAs, headersAs}, cmp.Or(errKey, errValue, errHeaders)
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
	return d.decode(ctx, d.Keys, origin{r.Topic, "__key_schema_id"}, r.Key, r.Headers)
}

// Value decodes the value of a record.
func (d *Decoder) Value(ctx context.Context, r *kgo.Record) Payload {
	if d.valueAs != "" {
		return d.valueAs.apply(r.Value)
	}
	return d.decode(ctx, d.Values, origin{r.Topic, "__value_schema_id"}, r.Value, r.Headers)
}

// origin identifies the keys or the values of a topic.
type origin struct {
	topic  string
	header string // the name of the header that may identify their schema
}

func (d *Decoder) decode(ctx context.Context, files map[string]*Schema, from origin, data []byte, headers []kgo.RecordHeader) Payload {
	local := cmp.Or(files[from.topic], files[""])
	if data == nil || local == nil && d.Registry == nil {
		return Payload{Data: data}
	}
	key, body, inHeader := frameInHeader(headers, from.header, data)
	framed := inHeader
	if id, ok := SchemaID(data); ok && !inHeader {
		key, body, framed = schemaKey{id: id}, data[headerSize:], true
	}
	if local != nil {
		p := local.apply(data, data, false)
		if framed && (inHeader || p.Err != nil || p.Warning != nil) {
			return local.apply(data, body, true)
		}
		return p
	}
	if !framed {
		return Payload{Data: data}
	}
	s, err := d.Registry.schema(ctx, key, from)
	p := Payload{Data: data, Err: err}
	if err == nil {
		p = s.apply(data, body, true)
	}
	if problem := cmp.Or(p.Err, p.Warning); problem != nil && len(data) == 8 && !inHeader {
		return Payload{Data: data, Schema: s, Err: fmt.Errorf("%w; if these 8 bytes are an integer, select the int decoder", problem)}
	}
	return p
}

// headerSize is the size of the zero byte and the schema id that start Confluent's wire format.
const headerSize = 5

// SchemaID returns the id in data that looks like Confluent's wire format. Ids are positive, which excludes small
// big-endian integers.
func SchemaID(data []byte) (id int, ok bool) {
	if len(data) < headerSize || data[0] != 0 {
		return 0, false
	}
	id = int(int32(binary.BigEndian.Uint32(data[1:])))
	return id, id > 0
}

// frameInHeader finds the schema in the last header of a name. It moves a Protobuf message index from there to the
// front of the body, where a prefix has it.
func frameInHeader(headers []kgo.RecordHeader, name string, data []byte) (key schemaKey, body []byte, ok bool) {
	const guidMagic, guidEnd = 1, 17
	var frame []byte
	for _, h := range headers {
		if h.Key == name {
			frame = h.Value
		}
	}
	if id, ok := SchemaID(frame); ok {
		return schemaKey{id: id}, slices.Concat(frame[headerSize:], data), true
	}
	if len(frame) >= guidEnd && frame[0] == guidMagic {
		return schemaKey{guid: formatUUID(frame[1:guidEnd])}, slices.Concat(frame[guidEnd:], data), true
	}
	return schemaKey{}, nil, false
}
