// Package serde decodes the keys and values of records to JSON, with Avro, Protobuf and JSON schemas from a
// Confluent-compatible registry or from local files. It also encodes JSON with a registered schema.
package serde

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/chronik-stream/chronik/internal/platform/text"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

// Format is the encoding of a key or value.
type Format string

// The formats that Detect recognizes, those that need a schema, and those that need a choice.
const (
	Null   Format = "null"
	Text   Format = "text"
	JSON   Format = "JSON"
	Binary Format = "hex"

	Avro       Format = "Avro"
	Protobuf   Format = "Protobuf"
	JSONSchema Format = "JSON Schema"

	Number    Format = "number"
	UUID      Format = "UUID"
	HexDigits Format = "hex digits"
)

// IsJSON reports whether payloads of a format are decoded to JSON.
func (f Format) IsJSON() bool {
	return f == JSON || f == Avro || f == Protobuf || f == JSONSchema || f == Number
}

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

	textBytes int   // of Source and its references, if it is from a registry
	doubt     error // why each payload may have been written with another meaning of the schema
	// onlyForValues may send a request. It is nil for a local schema.
	onlyForValues func() bool

	// decode converts a payload to JSON. A framed payload is what follows the schema id in Confluent's wire format.
	decode func(payload []byte, framed bool) (Payload, error)
}

// Payload is a key or a value after decoding.
type Payload struct {
	Data []byte // the original bytes unless a schema or a choice has decoded them
	// Readable is Data with Avro's dates and times as text, and with the names of all records among several in a
	// union. It is nil if it would equal Data.
	Readable []byte
	// Unwrapped has Data and Readable without the objects that name the branches of Avro unions, so that a condition on a
	// field applies to all of its values. In a Protobuf key, it has the decimals as numbers. It is nil if nothing differs.
	Unwrapped *Payload
	Schema    *Schema // nil if none applies, or if it is unavailable
	Err       error   // why Data holds the original bytes, although a decoder applies
	Warning   error   // why the decoded Data is incomplete or uncertain
	InHeader  bool    // a record header has named Schema, so the original bytes have no prefix

	chosen Format
	exact  []byte // if not nil, a less readable form of Data that keeps the encoding of Protobuf decimals
	// named returns the payload with the type names that its own schema makes unnecessary. It is nil if there are none.
	named func(Payload) Payload
}

// Format returns the format of the original bytes.
func (p Payload) Format() Format {
	switch {
	case p.chosen != "":
		return p.chosen
	case p.Schema != nil && p.Err == nil:
		return p.Schema.Format
	}
	return Detect(p.Data)
}

// Shown returns the form of the payload that the console displays.
func (p Payload) Shown() []byte {
	if p.Readable != nil {
		return p.Readable
	}
	return p.Data
}

// ErrDoubtful is the Warning of a payload that is decoded completely, but has several meanings.
var ErrDoubtful = errors.New("the values may be wrong")

// apply decodes the body of data.
func (s *Schema) apply(data, body []byte, framed bool) Payload {
	p, err := s.decode(body, framed)
	if err != nil {
		p = Payload{Data: data, Err: fmt.Errorf("the data does not match %s (%s): %w", s.Name, s.Format, err)}
	} else if s.doubt != nil {
		p.Warning = s.doubt
	}
	p.Schema = s
	return p
}

func decodeJSON(payload []byte, _ bool) (Payload, error) {
	if !json.Valid(payload) || !utf8.Valid(payload) {
		return Payload{}, errors.New("invalid JSON")
	}
	return Payload{Data: payload}, nil
}

// Load compiles an .avsc or .proto file. The suffix #Name selects a Protobuf message other than the first.
func Load(_ context.Context, name string) (*Schema, error) {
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
		err = s.compileProtobuf(message, func(imported string) (string, error) { return readImport(name, imported) })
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
