package protobuf

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/bufbuild/protocompile/linker"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// Indexes selects a message in Confluent's wire format. It is a path through nested messages, as zigzag varints. The empty
// path selects the first message.
type Indexes []byte

var errIndexes = errors.New("the Protobuf message indexes are missing or invalid")

// SplitIndexes separates the counted list of indexes at the start of data from the message that follows.
func SplitIndexes(data []byte) (_ Indexes, message []byte, _ error) {
	count, start := binary.Varint(data)
	if start <= 0 || count < 0 || count > maxNesting {
		return nil, nil, errIndexes
	}
	end := start
	for range count {
		index, size := binary.Varint(data[end:])
		if size <= 0 || index < 0 || index > 1<<31 {
			return nil, nil, errIndexes
		}
		end += size
	}
	return data[start:end], data[end:], nil
}

// String returns the path as a list of numbers.
func (x Indexes) String() string {
	path := []int64{0}
	if len(x) > 0 {
		path = nil
	}
	for index, size := binary.Varint(x); size > 0; index, size = binary.Varint(x) {
		path, x = append(path, index), x[size:]
	}
	return fmt.Sprint(path)
}

// File is a compiled file whose messages records select by index.
type File struct {
	linker.Result
	skipsEntries bool // its text starts with skipsEntriesComment
}

// Find returns the message that indexes most likely select. In an ambiguous file, Readings may have others.
func (f *File) Find(x Indexes) (protoreflect.MessageDescriptor, error) {
	if len(x) == 0 && f.Messages().Len() > 0 {
		return f.Messages().Get(0), nil
	}
	if m := cmp.Or(x.follow(f, !f.skipsEntries), x.follow(f, f.skipsEntries)); m != nil {
		return m, nil
	}
	if all := f.Readings(x); len(all) > 0 {
		return all[0], nil
	}
	if hasGuards(f.Messages()) {
		return nil, fmt.Errorf("the message at index %s is unknown, because Go's serializer or a Java tool has registered the schema; "+
			`follow "Go's serializer" in docs/applications/protobuf.md`, x.String())
	}
	return nil, fmt.Errorf("the schema has no message at index %s", x.String())
}

// Readings returns all messages for which some writer uses the indexes. There are several only if the file is ambiguous.
func (f *File) Readings(x Indexes) []protoreflect.MessageDescriptor {
	if len(x) == 0 {
		x = Indexes{0}
	}
	return x.appendReadings(nil, f.Messages())
}

// appendReadings follows the indexes into each message of a list that can have the first one. A writer may count the map
// entries before it or not. If they all come first, a printer may have moved them there, so it may count any number of them.
func (x Indexes) appendReadings(to []protoreflect.MessageDescriptor, list protoreflect.MessageDescriptors) []protoreflect.MessageDescriptor {
	index, size := binary.Varint(x)
	var declared, implicit int64
	moved := true
	for i := range list.Len() {
		if isImplicit(list.Get(i)) {
			moved = moved && int64(i) == implicit
			implicit++
		}
	}
	for i := range int64(list.Len()) {
		m, selected := list.Get(int(i)), index == i
		if !isImplicit(m) {
			selected = selected || index == declared || moved && declared < index && index < i
			declared++
		}
		switch {
		case !selected || !isRecordType(m):
		case size == len(x):
			to = append(to, m)
		default:
			to = x[size:].appendReadings(to, m.Messages())
		}
	}
	return to
}

// AppendIndexes appends the counted list of indexes that selects a message. A single zero stands for the first message.
func (f *File) AppendIndexes(to []byte, m protoreflect.MessageDescriptor) []byte {
	var path []int
	for d := protoreflect.Descriptor(m); d.Parent() != nil; d = d.Parent() {
		path = append(path, position(d, !f.skipsEntries))
	}
	if slices.Equal(path, []int{0}) {
		return append(to, 0)
	}
	to = binary.AppendVarint(to, int64(len(path)))
	for _, index := range slices.Backward(path) {
		to = binary.AppendVarint(to, int64(index))
	}
	return to
}

// AmbiguousIndexes reports whether clients disagree on the indexes of a message.
func AmbiguousIndexes(m protoreflect.MessageDescriptor) bool {
	for d := protoreflect.Descriptor(m); d.Parent() != nil; d = d.Parent() {
		if position(d, true) != position(d, false) {
			return true
		}
	}
	return false
}

// RecordTypes returns the messages that indexes can select.
func (f *File) RecordTypes() []protoreflect.MessageDescriptor {
	return appendRecordTypes(nil, f.Messages())
}

func appendRecordTypes(to []protoreflect.MessageDescriptor, messages protoreflect.MessageDescriptors) []protoreflect.MessageDescriptor {
	for i := range messages.Len() {
		if m := messages.Get(i); isRecordType(m) {
			to = appendRecordTypes(append(to, m), m.Messages())
		}
	}
	return to
}

// position returns the index of a message among its siblings.
func position(m protoreflect.Descriptor, countMapEntries bool) int {
	index := m.Index()
	if parent, nested := m.Parent().(message); nested && !countMapEntries {
		for i := range m.Index() {
			if isImplicit(parent.Messages().Get(i)) {
				index--
			}
		}
	}
	return index
}

func (x Indexes) follow(file protoreflect.FileDescriptor, countMapEntries bool) (m protoreflect.MessageDescriptor) {
	list := file.Messages()
	for index, size := binary.Varint(x); size > 0; index, size = binary.Varint(x) {
		i := int(index)
		for j := 0; !countMapEntries && m != nil && j <= i && i < list.Len(); j++ {
			if isImplicit(list.Get(j)) {
				i++
			}
		}
		if i < 0 || i >= list.Len() || !isRecordType(list.Get(i)) {
			return nil
		}
		m = list.Get(i)
		list, x = m.Messages(), x[size:]
	}
	return m
}

// MessageName returns the full name of the message that indexes select.
func (s *Schema) MessageName(indexes Indexes) (string, error) {
	m, err := s.file.Find(indexes)
	if err != nil {
		return "", err
	}
	return string(m.FullName()), nil
}
