package registry

import (
	"encoding/binary"
	"fmt"
	"strings"
)

const (
	recordSize = 1024
	prefixSize = 5
	// A value has this many numbers and as many strings, and one more string that fills it up.
	pairs = 10
	text  = "the quick brown fox jumps over the lazy dog"
)

// format is a schema, with a function that encodes the same content in each format.
type format struct {
	name, kind, schema string
	encode             func(filler string) []byte
}

// value returns a record value of recordSize bytes in Confluent's wire format.
func (f format) value(id uint32) []byte {
	const probe = 200 // long enough for a length of two bytes
	filler := recordSize - prefixSize - len(f.encode(strings.Repeat("x", probe))) + probe
	return append(binary.BigEndian.AppendUint32([]byte{0}, id), f.encode(strings.Repeat("x", filler))...)
}

// eachPair joins a template for all pairs. It gets the pair's index, and two Protobuf field numbers.
func eachPair(template string) string {
	var all strings.Builder
	for i := range pairs {
		fmt.Fprintf(&all, template, i, 2*i+1, 2*i+2)
	}
	return all.String()
}

var formats = []format{
	{
		"Avro", "AVRO",
		`{"type":"record","name":"Event","fields":[` + eachPair(`{"name":"n%[1]d","type":"long"},{"name":"s%[1]d","type":"string"},`) +
			`{"name":"rest","type":"string"}]}`,
		func(filler string) (b []byte) {
			for range pairs {
				b = append(binary.AppendVarint(binary.AppendVarint(b, 1_000_000), int64(len(text))), text...)
			}
			return append(binary.AppendVarint(b, int64(len(filler))), filler...)
		},
	},
	{
		"Protobuf", "PROTOBUF",
		`syntax = "proto3"; message Event { ` + eachPair(`int64 n%[1]d = %[2]d; string s%[1]d = %[3]d; `) + `string rest = 100; }`,
		func(filler string) []byte {
			b := []byte{0} // the first message
			appendString := func(number uint64, s string) {
				b = append(binary.AppendUvarint(binary.AppendUvarint(b, number<<3|2), uint64(len(s))), s...)
			}
			for i := range uint64(pairs) {
				b = binary.AppendUvarint(binary.AppendUvarint(b, (2*i+1)<<3), 1_000_000)
				appendString(2*i+2, text)
			}
			appendString(100, filler)
			return b
		},
	},
	{
		"JSON Schema", "JSON",
		`{"type":"object","properties":{` + eachPair(`"n%[1]d":{"type":"integer"},"s%[1]d":{"type":"string"},`) + `"rest":{"type":"string"}}}`,
		func(filler string) []byte {
			return []byte("{" + eachPair(`"n%[1]d":1000000,"s%[1]d":"`+text+`",`) + `"rest":"` + filler + `"}`)
		},
	},
}
