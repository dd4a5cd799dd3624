// Package serde decodes the keys and values of records to JSON, with Avro, Protobuf and JSON schemas from a
// Confluent-compatible registry or from local files.
package serde

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/platform/text"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

// Format is the encoding of a key or value.
type Format string

// The formats that Detect recognizes, and those that need a schema.
const (
	Null   Format = "null"
	Text   Format = "text"
	JSON   Format = "JSON"
	Binary Format = "hex"

	Avro       Format = "Avro"
	Protobuf   Format = "Protobuf"
	JSONSchema Format = "JSON Schema"
)

// Detect returns the format of data that has no schema.
func Detect(data []byte) Format {
	isControl := func(b byte) bool { return b < ' ' && b != '\t' && b != '\n' && b != '\r' && b != '\x1b' }
	switch trimmed := bytes.TrimSpace(data); {
	case data == nil:
		return Null
	case !utf8.Valid(data) || slices.ContainsFunc(data, isControl):
		return Binary
	case len(trimmed) > 0 && (trimmed[0] == '{' || trimmed[0] == '[') && json.Valid(data):
		return JSON
	}
	return Text
}

// Schema is a compiled schema.
type Schema struct {
	Name   string // "schema 7", or the base name of a file
	Format Format
	Source string

	// decode converts a payload to JSON. A framed payload is what follows the schema id in Confluent's wire format.
	decode func(payload []byte, framed bool) ([]byte, error)
}

// Payload is a key or a value after decoding.
type Payload struct {
	Data   []byte  // JSON if a schema has decoded the payload, and otherwise the original bytes
	Schema *Schema // nil if none applies, or if it is unavailable
	Err    error   // why a payload that has a schema was not decoded
}

// Format returns the format of the original bytes.
func (p Payload) Format() Format {
	if p.Schema != nil && p.Err == nil {
		return p.Schema.Format
	}
	return Detect(p.Data)
}

// Decoder selects and applies the schemas of records. The zero value decodes nothing. It is safe for concurrent use.
type Decoder struct {
	Registry *Registry
	// Keys and Values hold local schemas by topic, which take precedence over the registry. The schema of "" applies
	// to all other topics.
	Keys, Values map[string]*Schema
}

// Key decodes the key of a record.
func (d *Decoder) Key(ctx context.Context, r *kgo.Record) Payload {
	return d.decode(ctx, cmp.Or(d.Keys[r.Topic], d.Keys[""]), r.Key)
}

// Value decodes the value of a record.
func (d *Decoder) Value(ctx context.Context, r *kgo.Record) Payload {
	return d.decode(ctx, cmp.Or(d.Values[r.Topic], d.Values[""]), r.Value)
}

func (d *Decoder) decode(ctx context.Context, local *Schema, data []byte) Payload {
	id, framed := SchemaID(data)
	switch {
	case local != nil && data != nil:
		p := local.apply(data, false)
		if p.Err != nil && framed {
			return local.apply(data, true)
		}
		return p
	case d.Registry != nil && framed:
		s, err := d.Registry.schema(ctx, id)
		if err != nil {
			return Payload{Data: data, Err: err}
		}
		return s.apply(data, true)
	}
	return Payload{Data: data}
}

// headerSize is the size of the zero byte and the schema id that start Confluent's wire format.
const headerSize = 5

// SchemaID returns the id in data that looks like Confluent's wire format. Ids are positive, which excludes most
// big-endian integers.
func SchemaID(data []byte) (id int, ok bool) {
	if len(data) < headerSize || data[0] != 0 {
		return 0, false
	}
	id = int(int32(binary.BigEndian.Uint32(data[1:])))
	return id, id > 0
}

func (s *Schema) apply(data []byte, framed bool) Payload {
	payload := data
	if framed {
		payload = data[headerSize:]
	}
	decoded, err := s.decode(payload, framed)
	if err != nil {
		return Payload{Data: data, Schema: s, Err: fmt.Errorf("the data does not match %s (%s): %w", s.Name, s.Format, err)}
	}
	return Payload{Data: decoded, Schema: s}
}

// Load compiles an .avsc or .proto file. The suffix #Name selects a Protobuf message other than the first.
func Load(ctx context.Context, name string) (*Schema, error) {
	var message string
	if i := strings.LastIndexByte(name, '#'); i >= 0 && strings.EqualFold(filepath.Ext(name[:i]), ".proto") {
		name, message = name[:i], name[i+1:]
	}
	source, err := readFile(name)
	if err != nil {
		return nil, err
	}
	s := &Schema{Name: filepath.Base(name), Source: source}
	switch strings.ToLower(filepath.Ext(name)) {
	case ".avsc":
		err = s.compileAvro(nil)
	case ".proto":
		err = s.compileProtobuf(ctx, message, func(imported string) (string, error) { return readImport(name, imported) })
	default:
		err = errors.New("expected an .avsc or .proto file")
	}
	return s, err
}

// readImport looks for an imported file in the directory of the importing file, and then in its parents.
func readImport(importer, imported string) (string, error) {
	dir, err := filepath.Abs(filepath.Dir(importer))
	if err != nil {
		return "", err
	}
	for ; ; dir = filepath.Dir(dir) {
		if source, err := readFile(filepath.Join(dir, imported)); !errors.Is(err, fs.ErrNotExist) {
			return source, err
		}
		if dir == filepath.Dir(dir) {
			return "", fmt.Errorf("%s is not in the schema's directory or its parents", imported)
		}
	}
}

func readFile(name string) (string, error) {
	const maxSize = 8 << 20
	content, err := vfs.ReadNamed(vfs.OS{}, name, maxSize)
	return string(text.Decode(content)), err
}
