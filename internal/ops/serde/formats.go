package serde

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/bufbuild/protocompile/linker"
	"github.com/twmb/avro"
	"github.com/twmb/franz-go/pkg/sr"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/chronik-stream/chronik/internal/ops"
)

// reference is a schema that another schema uses.
type reference struct{ name, source string }

// compileAvro expects each reference after those that it uses.
func (s *Schema) compileAvro(references []reference) error {
	var named avro.SchemaCache
	for _, r := range references {
		if _, err := named.Parse(r.source); err != nil {
			return fmt.Errorf("%s: %w", r.name, err)
		}
	}
	parsed, err := named.Parse(s.Source)
	if err != nil {
		return err
	}
	s.Format = Avro
	s.decode = func(payload []byte, _ bool) ([]byte, error) {
		var value any
		rest, err := parsed.Decode(payload, &value)
		if err != nil {
			return nil, err
		}
		if len(rest) > 0 {
			return nil, fmt.Errorf("%s left over", ops.Plural(len(rest), "byte"))
		}
		return parsed.EncodeJSON(value)
	}
	return nil
}

func decodeJSON(payload []byte, _ bool) ([]byte, error) {
	if !json.Valid(payload) {
		return nil, errors.New("invalid JSON")
	}
	return payload, nil
}

// compileProtobuf compiles a file for the named message. Without a name, a framed payload selects the message, and
// other payloads are of the first one.
func (s *Schema) compileProtobuf(ctx context.Context, message string, readImport func(string) (string, error)) error {
	files := protoFiles{read: readImport, imported: map[string]linker.File{}}
	file, err := files.compile(s.Name, s.Source)
	if err != nil {
		return err
	}
	chosen, err := messageAt(file, []int{0})
	if message != "" {
		found := cmp.Or(file.FindDescriptorByName(protoreflect.FullName(message)),
			file.FindDescriptorByName(file.Package()+"."+protoreflect.FullName(message)))
		if chosen, _ = found.(protoreflect.MessageDescriptor); chosen == nil {
			err = fmt.Errorf("the schema has no message %s", message)
		}
	}
	if err != nil {
		return err
	}
	options := protojson.MarshalOptions{UseProtoNames: true, EmitDefaultValues: true, Resolver: linker.ResolverFromFile(file)}
	s.Format = Protobuf
	s.decode = func(payload []byte, framed bool) ([]byte, error) {
		if !framed {
			return decodeProtobuf(payload, chosen, options)
		}
		const maxNesting = 100
		index, payload, err := new(sr.ConfluentHeader).DecodeIndex(payload, maxNesting)
		descriptor := chosen
		if err == nil && message == "" {
			descriptor, err = messageAt(file, index)
		}
		if err != nil {
			return nil, err
		}
		return decodeProtobuf(payload, descriptor, options)
	}
	return nil
}

// messageAt follows a non-empty path of indexes through nested messages.
func messageAt(file protoreflect.FileDescriptor, index []int) (m protoreflect.MessageDescriptor, _ error) {
	list := file.Messages()
	for _, i := range index {
		if i < 0 || i >= list.Len() {
			return nil, fmt.Errorf("the schema has no message at index %v", index)
		}
		m = list.Get(i)
		list = m.Messages()
	}
	return m, nil
}

func decodeProtobuf(payload []byte, descriptor protoreflect.MessageDescriptor, options protojson.MarshalOptions) ([]byte, error) {
	m := dynamicpb.NewMessage(descriptor)
	if err := proto.Unmarshal(payload, m); err != nil {
		return nil, err
	}
	// Protobuf accepts a message of another type, and would show nothing but defaults.
	if len(payload) > 0 && len(m.GetUnknown()) == len(payload) {
		return nil, fmt.Errorf("no field belongs to %s", descriptor.FullName())
	}
	spaced, err := options.Marshal(m)
	if err != nil {
		return nil, err
	}
	var compact bytes.Buffer // protojson varies its white space, which would defeat a text search
	err = json.Compact(&compact, spaced)
	return compact.Bytes(), err
}
