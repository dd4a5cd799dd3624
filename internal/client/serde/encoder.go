package serde

import (
	"bytes"
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/subjects"
	"github.com/chronik-stream/chronik/internal/schema"
	"github.com/chronik-stream/chronik/internal/schema/protobuf"
)

// Selection names a registered schema. The zero value selects none.
type Selection struct {
	Subject string
	Version int    // 0 is the latest
	Message string // of a Protobuf schema; "" is the first
	// InHeader names the schema by its GUID in a record header instead of a prefix, as Confluent's HeaderSchemaIdSerializer does.
	InHeader bool
	// KeepsHeader applies InHeader to each record that has such a header. A prefix would move a key to another partition.
	KeepsHeader bool
}

// Encoder converts JSON keys and values to Confluent's wire format.
type Encoder struct {
	key, value *partEncoder // nil leaves the part as it is
}

// partEncoder encodes with one schema.
type partEncoder struct {
	Selection
	name    string
	prefix  []byte
	guid    []byte // the frame for a header, which replaces the prefix
	errGUID error  // why guid is nil
	indexed bool   // whether message indexes start the encoding
	append  appendFunc
	marked  bool // whether the decoder of its format writes undecodedMember
}

// undecodedPattern finds undecodedMember. A map or a Struct would accept it, and store the marker in place of the value.
var undecodedPattern = regexp.MustCompile(`[{,]\s*"` + undecodedMember + `"\s*:`)

// appendFunc appends the encoding of a JSON document.
type appendFunc func(to, document []byte) ([]byte, error)

// NewEncoder loads the selected schemas. It registers nothing.
func NewEncoder(ctx context.Context, registry *subjects.Client, key, value Selection) (*Encoder, error) {
	keys, errKey := key.load(ctx, registry)
	values, errValue := value.load(ctx, registry)
	return &Encoder{keys, values}, cmp.Or(errKey, errValue)
}

func (s Selection) load(ctx context.Context, registry *subjects.Client) (*partEncoder, error) {
	if s.Subject == "" {
		return nil, nil
	}
	v, err := registry.Version(ctx, s.Subject, cmp.Or(s.Version, subjects.Latest), false)
	e := &partEncoder{Selection: s, name: fmt.Sprintf("version %d of %q", v.Number, s.Subject), prefix: schema.AppendPrefix(nil, int32(v.ID))}
	e.marked, e.indexed = schema.Type(v.Type) != schema.JSON, schema.Type(v.Type) == schema.Protobuf
	e.guid, e.errGUID = guidFrame(v.GUID)
	if err == nil && s.InHeader {
		err = e.errGUID
	}
	var used []schema.Dependency
	var conflict string
	if err == nil {
		err = rejectTransforms(v.RuleSet)
	}
	if err == nil {
		used, conflict, err = dependencies(ctx, v, registry.Version)
	}
	if conflict != "" {
		err = client.Invalidf("%s; register a version that references only one of them", conflict)
	}
	if err == nil {
		e.append, err = compileEncoding(v.Schema, used, s.Message)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot load the schema of subject %q: %w", s.Subject, err)
	}
	return e, nil
}

func guidFrame(text string) ([]byte, error) {
	guid, err := hex.DecodeString(strings.ReplaceAll(text, "-", ""))
	if err != nil || len(guid) != len(schema.GUID{}) {
		return nil, client.Invalidf("the registry returns no GUID, which a schema header requires")
	}
	return schema.AppendGUID(nil, schema.GUID(guid)), nil
}

func compileEncoding(s subjects.Schema, used []schema.Dependency, message string) (appendFunc, error) {
	switch kind := schema.Type(s.Type); {
	case kind == schema.Protobuf:
		return protobufEncoding(s.Text, used, message)
	case message != "":
		return nil, client.Invalidf("its type is %s, and only Protobuf schemas have messages", kind)
	case kind == schema.Avro:
		return avroEncoding(s.Text, used)
	}
	parsed, err := schema.Parse(schema.Type(s.Type), s.Text, used)
	return func(to, document []byte) ([]byte, error) {
		return append(to, document...), parsed.Validate(schema.Frame{}, document)
	}, err
}

// rejectLoneSurrogate returns an error for an escape that the JSON parser would replace with U+FFFD.
func rejectLoneSurrogate(document []byte) error {
	if half := loneSurrogate(document); half != nil {
		return fmt.Errorf("the escape %s is half of a surrogate pair, which UTF-8 cannot represent; complete or remove it", half)
	}
	return nil
}

// Encode replaces the key and the value of a record by their encodings. Null stays null.
func (e *Encoder) Encode(r *kgo.Record) error {
	if err := e.key.replace(&r.Key, r, schema.KeyHeader); err != nil {
		return client.Invalidf("the key does not match %s: %v", e.key.name, err)
	}
	if err := e.value.replace(&r.Value, r, schema.ValueHeader); err != nil {
		return client.Invalidf("the value does not match %s: %v", e.value.name, err)
	}
	return nil
}

// replace encodes a part of a record. It removes the header that names a schema, which would override the prefix.
func (e *partEncoder) replace(part *[]byte, r *kgo.Record, header string) (err error) {
	if e == nil || *part == nil {
		return nil
	}
	if len(bytes.TrimSpace(*part)) == 0 {
		return errors.New("it is empty instead of JSON; if it stands for null, as in a tombstone, use produce -Z; otherwise remove empty lines")
	}
	if !utf8.Valid(*part) {
		return errors.New("the JSON is not valid UTF-8")
	}
	if e.marked && bytes.Contains(*part, []byte(undecodedMember)) && undecodedPattern.Match(*part) {
		return errors.New(`it has the member "@undecoded", which consume prints for data that it cannot decode; ` +
			`copy such a record without schemas, or write a real key of that name as "\u0040undecoded"`)
	}
	_, _, hasHeader := findFrame(r.Headers, header, nil)
	r.Headers = slices.DeleteFunc(r.Headers, func(h kgo.RecordHeader) bool { return h.Key == header })
	if !e.InHeader && !(e.KeepsHeader && hasHeader) {
		*part, err = e.append(slices.Clone(e.prefix), *part)
		return err
	}
	if e.errGUID != nil {
		return e.errGUID
	}
	body, err := e.append([]byte{}, *part) // an empty encoding is not null
	payload := body
	if err == nil && e.indexed {
		_, payload, err = protobuf.SplitIndexes(body)
	}
	if err != nil {
		return err
	}
	frame := slices.Concat(e.guid, body[:len(body)-len(payload)])
	*part, r.Headers = payload, append(slices.Clip(r.Headers), kgo.RecordHeader{Key: header, Value: frame})
	return nil
}
