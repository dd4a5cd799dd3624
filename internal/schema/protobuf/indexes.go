package protobuf

import (
	"encoding/binary"
	"errors"
	"fmt"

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

// Find returns the message that the indexes select. Most serializers count the entry types of map fields as nested messages,
// but Java's skips them in a normalized schema. If both readings lead to a message and differ, other is the second.
func (x Indexes) Find(file protoreflect.FileDescriptor) (usual, other protoreflect.MessageDescriptor, _ error) {
	if len(x) == 0 && file.Messages().Len() > 0 {
		return file.Messages().Get(0), nil, nil
	}
	usual, other = x.follow(file, true), x.follow(file, false)
	switch {
	case usual == nil && other == nil:
		return nil, nil, fmt.Errorf("the schema has no message at index %s", x.String())
	case usual == nil || usual == other:
		return other, nil, nil
	}
	return usual, other, nil
}

func (x Indexes) follow(file protoreflect.FileDescriptor, countMapEntries bool) (m protoreflect.MessageDescriptor) {
	list := file.Messages()
	for index, size := binary.Varint(x); size > 0; index, size = binary.Varint(x) {
		i := int(index)
		for j := 0; !countMapEntries && m != nil && j <= i && i < list.Len(); j++ {
			if list.Get(j).IsMapEntry() {
				i++
			}
		}
		if i < 0 || i >= list.Len() || list.Get(i).IsMapEntry() {
			return nil
		}
		m = list.Get(i)
		list, x = m.Messages(), x[size:]
	}
	return m
}

// MessageName returns the full name of the message that indexes select.
func (s *Schema) MessageName(indexes Indexes) (string, error) {
	m, _, err := indexes.Find(s.file)
	if err != nil {
		return "", err
	}
	return string(m.FullName()), nil
}
