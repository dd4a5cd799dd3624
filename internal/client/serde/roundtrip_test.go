package serde

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"math/big"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/schema"
	"github.com/chronik-stream/chronik/internal/schema/avro"
)

// avroGenerator draws from few names and values, so that the branches of its unions often resemble each other.
type avroGenerator struct {
	*rand.Rand
	types int // that have a name
}

func pick[T any](g *avroGenerator, choices ...T) T { return choices[g.IntN(len(choices))] }

// someOf returns up to limit different choices in any order.
func someOf(g *avroGenerator, limit int, choices ...string) []string {
	g.Shuffle(len(choices), func(i, j int) { choices[i], choices[j] = choices[j], choices[i] })
	return choices[:g.IntN(limit+1)]
}

func (g *avroGenerator) union(depth int) string {
	branches := make([]string, 0, 5)
	kinds := []string{
		"null", "boolean", "int", "long", "float", "double", "string", "bytes", "fixed", "fixed", "enum", "enum",
		"array", "map", "map", "record", "record", "record", "record",
	}
	for len(branches) == 0 {
		chosen := someOf(g, 5, kinds...)
		for i, kind := range chosen {
			if kind != "map" || !slices.Contains(chosen[:i], kind) {
				branches = append(branches, g.schema(kind, depth))
			}
		}
	}
	return "[" + strings.Join(branches, ",") + "]"
}

func (g *avroGenerator) child(depth int) string {
	if depth > 0 && g.IntN(2) == 0 {
		return g.union(depth - 1)
	}
	return pick(g, `"int"`, `"long"`, `"string"`, `"null"`)
}

func (g *avroGenerator) schema(kind string, depth int) string {
	logical := func(names ...string) string { return `,"logicalType":"` + pick(g, names...) + `"` }
	decimal := fmt.Sprintf(`,"logicalType":"decimal","precision":3,"scale":%d`, g.IntN(2))
	name := func() string {
		g.types++
		return fmt.Sprintf(`,"name":"T%d"`, g.types)
	}
	var rest string
	switch kind {
	case "int":
		rest = pick(g, "", logical("date", "time-millis"))
	case "long":
		rest = pick(g, "", logical("time-micros", "timestamp-millis", "timestamp-nanos", "local-timestamp-micros"))
	case "string":
		rest = pick(g, "", "", logical("uuid"))
	case "bytes":
		rest = pick(g, "", decimal, logical("big-decimal"))
	case "fixed":
		rest = name() + pick(g, `,"size":1`, `,"size":3`, `,"size":2`+decimal, `,"size":16`+logical("uuid"), `,"size":12`+logical("duration"))
	case "enum":
		rest = name() + pick(g, `,"symbols":["A","NaN"]`, `,"symbols":["B","A"]`)
	case "array":
		rest = `,"items":` + g.child(depth)
	case "map":
		rest = `,"values":` + g.child(depth)
	case "record":
		rest = name()
		own := g.types
		var fields []string
		for _, field := range someOf(g, 2, "a", "b", "long", "map", "T1", "@type") {
			fields = append(fields, fmt.Sprintf(`{"name":%q,"type":%s}`, field, g.child(depth)))
		}
		if g.IntN(3) == 0 {
			fields = append(fields, fmt.Sprintf(`{"name":"next","type":["null","T%d"],"default":null}`, own))
		}
		rest += `,"fields":[` + strings.Join(fields, ",") + `]`
	}
	return fmt.Sprintf(`{"type":%q%s}`, kind, rest)
}

func appendCounted[T string | []byte](to []byte, data T) []byte {
	return append(binary.AppendVarint(to, int64(len(data))), data...)
}

// value appends the binary encoding of a value, as Avro for Java writes it.
func (g *avroGenerator) value(to []byte, of *avro.Type) []byte {
	const uuid = "30313233-3435-3637-3839-616263646566"
	floats := []float64{0, math.Copysign(0, -1), 1, 1.5, 0.1, 16777217, 1e30, math.Inf(-1), math.Float64frombits(0x7ff8 << 48)}
	switch of.Kind {
	case avro.Boolean:
		return append(to, byte(g.IntN(2)))
	case avro.Int:
		return binary.AppendVarint(to, pick[int64](g, 0, 1, -1, 16777217, math.MinInt32))
	case avro.Long:
		return binary.AppendVarint(to, pick[int64](g, 0, 1, -1, 16777217, 1<<53+1, math.MaxInt64))
	case avro.Float:
		return binary.LittleEndian.AppendUint32(to, math.Float32bits(float32(pick(g, floats...))))
	case avro.Double:
		return binary.LittleEndian.AppendUint64(to, math.Float64bits(pick(g, floats...)))
	case avro.String:
		if of.Logical == "uuid" {
			return appendCounted(to, uuid)
		}
		return appendCounted(to, pick(g, "", "A", "NaN", "ÿ", "€\n", "T1", "T2", uuid, "1970-01-02", "1970-01-01T00:00:00.001Z"))
	case avro.Bytes:
		return appendCounted(to, g.bytes(of))
	case avro.Fixed:
		return append(to, g.bytes(of)...)
	case avro.Enum:
		return binary.AppendVarint(to, int64(g.IntN(len(of.Symbols))))
	case avro.Union:
		index := g.IntN(len(of.Branches))
		return g.value(binary.AppendVarint(to, int64(index)), of.Branches[index])
	case avro.Record:
		for _, field := range of.Fields {
			to = g.value(to, field.Type)
		}
	case avro.Array, avro.Map:
		keys := someOf(g, 2, "a", "b", "long", "map", "null", "T1", "@type")
		if len(keys) > 0 {
			to = binary.AppendVarint(to, int64(len(keys)))
		}
		for _, key := range keys {
			if of.Kind == avro.Map {
				to = appendCounted(to, key)
			}
			to = g.value(to, of.Element)
		}
		return append(to, 0)
	}
	return to
}

func (g *avroGenerator) bytes(of *avro.Type) []byte {
	unscaled := pick[int64](g, 0, 1, 10, 15, -129)
	switch {
	case of.Logical == "decimal" && of.Kind == avro.Fixed:
		return binary.BigEndian.AppendUint16(nil, uint16(unscaled))
	case of.Logical == "decimal":
		return twosComplement(big.NewInt(unscaled))
	case of.Logical == "big-decimal":
		return binary.AppendVarint(appendCounted(nil, twosComplement(big.NewInt(unscaled))), pick[int64](g, -2, 0, 1))
	case of.Kind == avro.Fixed:
		return bytes.Repeat([]byte(pick(g, "A", "NaN", "\xff", "\x00")), of.Size)[:of.Size]
	}
	return []byte(pick(g, "", "A", "NaN", "\xff"))
}

func TestGeneratedAvroValuesEncodeToTheSameBytes(t *testing.T) {
	for seed := range uint64(1000) {
		g := &avroGenerator{Rand: rand.New(rand.NewPCG(seed, 0))}
		text := g.union(2)
		if seed%2 == 0 {
			text = field(text)
		}
		parsed, errParse := avro.ParseLax(text, nil)
		encode, err := avroEncoding(text, nil)
		if err != nil || errParse != nil {
			t.Fatalf("seed %d: %s: %v, %v", seed, text, err, errParse)
		}
		s := compile(t, text)
		for range 20 {
			want := g.value(nil, parsed.Root())
			p := s.apply(nil, want, true)
			named := (&Decoder{TypeNames: true}).withNames(p)
			for _, printed := range [][]byte{p.Data, named.Data, Unescape(p.Shown())} { // by consume, and by the console
				if got, err := encode(nil, printed); err != nil || !bytes.Equal(got, want) {
					t.Fatalf("seed %d: %s\n%x is printed as %s (%v), and becomes %x (%v)", seed, text, want, printed, p.Err, got, err)
				}
			}
		}
	}
}

const twinEvents = `[{"type":"record","name":"Created","fields":[{"name":"id","type":"long"}]},
	{"type":"record","name":"Cancelled","fields":[{"name":"id","type":"long"}]}]`

// TestOnlyAmbiguousValuesNameTheirType also encodes each output again.
func TestOnlyAmbiguousValuesNameTheirType(t *testing.T) {
	const twinMessages = `package p; message Created { int32 id = 1; } message Cancelled { int32 id = 1; }`
	for _, c := range []struct{ schema, body, want string }{
		{twinEvents, "\x02\x0e", `{"@type":"Cancelled","id":7}`},
		{events, "\x02\x021\x02x", `{"id":"1","reason":"x"}`},
		{`["null","string"]`, "\x00", `null`},
		{`["string","null"]`, "\x00\x08null", `"null"`},
		{`[` + uuidAvro + `,{"type":"map","values":"string"}]`, "\x02\x02\x0cstring\x02x\x00", `{"map":{"string":"x"}}`},
		{`["string","bytes"]`, "\x02\x02a", `{"bytes":"a"}`},
		{`["string","bytes"]`, "\x00\x06€", `"€"`},
		{`["null","string","long","double"]`, "\x02\x02a", `"a"`},
		{`["null","string","long","double"]`, "\x04\x02", `1`},
		{`["null","string","long","double"]`, "\x06\x00\x00\x00\x00\x00\x00\xf0\x3f", `1.0`},
		{`["int","long"]`, "\x02\x02", `{"long":1}`},
		{`["null",{"type":"map","values":"null"}]`, "\x02\x02\x08null\x00", `{"map":{"null":null}}`},

		{twinMessages, "\x00\x08\x07", `{"@type":"p.Created","id":7}`},
		{`message Header { string h = 1; } message A { int32 id = 1; } message B { int32 id = 1; }`, "\x02\x04\x08\x07", `{"@type":"B","id":7}`},
		{`message A { int32 id = 1; } message B { string id = 1; } message C { int32 c = 1; }`, "\x00\x08\x07", `{"id":7}`},
		{twinMessages, "\x02\x02\x08\x07", `{"@type":"p.Cancelled","id":7}`},
		{`message M { int32 id = 1; message Empty {} }`, "\x04\x00\x00", `{"@type":"M.Empty"}`},
		{
			`import "confluent/type/decimal.proto"; message M { repeated confluent.type.Decimal a = 1; map<string, M> b = 2; }`,
			"\x00\x12\x0f\x0a\x01k\x12\x0a\x0a\x08\x0a\x02\x31\x31\x10\x05\x18\x02", `{"a":[],"b":{"k":{"a":[125.93],"b":{}}}}`,
		},
	} {
		s := compile(t, c.schema)
		p := s.apply(nil, []byte(c.body), true)
		encode, err := avroEncoding(s.Source, nil)
		if s.Format == Protobuf {
			encode, err = protobufEncoding(s.Source, nil, "")
		}
		if err != nil {
			t.Fatal(err)
		}
		if got, err := encode(nil, p.Data); string(p.Data) != c.want || string(got) != c.body {
			t.Errorf("%s: %q is printed as %s (%v), want %s; it becomes %q (%v)", c.schema, c.body, p.Data, p.Err, c.want, got, err)
		}
	}
}

func TestTypeNamesKeepTheTypeInEveryVersion(t *testing.T) {
	const (
		created = `{"type":"record","name":"Created","fields":[{"name":"id","type":"long"}]}`
		paid    = `{"type":"record","name":"Paid","fields":[{"name":"at","type":` + timeAvro + `}]}`
		renamed = `{"type":"record","name":"Opened","aliases":["Created"],"fields":[{"name":"id","type":"long"}]}`
		counts  = `{"type":"map","values":"long"}`
		jsonLD  = `message A { optional string kind = 1 [json_name = "@type"]; int32 id = 2; }`
		file    = `message Created { int32 id = 1; } message Paid { int32 cents = 1; }`
	)
	for _, c := range []struct{ writer, latest, body, printed, want string }{
		{file, file, "\x02\x02\x08\x07", `{"@type":"Paid","cents":7}`, "\x02\x02\x08\x07"},
		{file, `message Refunded { int32 id = 1; } ` + file, "\x00\x08\x07", `{"@type":"Created","id":7}`, "\x02\x02\x08\x07"},
		{`["null",` + created + `]`, twinEvents, "\x02\x0e", `{"@type":"Created","id":7}`, "\x00\x0e"},
		{created, twinEvents, "\x0e", `{"@type":"Created","id":7}`, "\x00\x0e"},
		{`["null",` + counts + `]`, counts, "\x02\x02\x04id\x0e\x00", `{"id":7}`, "\x02\x04id\x0e\x00"},
		{`["null","double"]`, `["long","double"]`, "\x02\x00\x00\x00\x00\x00\x00\xf0\x3f", `1.0`, "\x02\x00\x00\x00\x00\x00\x00\xf0\x3f"},
		{jsonLD, jsonLD, "\x00\x10\x07", `{"@type":"A","id":7,"kind":null}`, "\x00\x10\x07"},
		{jsonLD, `message B { int32 id = 2; } ` + jsonLD, "\x00\x10\x07", `{"@type":"A","id":7,"kind":null}`, "\x02\x02\x10\x07"},
		{created, renamed, "\x0e", `{"@type":"Created","id":7}`, "\x0e"},
		{created, `[` + strings.Replace(created, "Created", "n.Created", 1) + `,` + renamed + `]`, "\x0e", `{"@type":"Created","id":7}`, "\x02\x0e"},
		{created, `[{"type":"map","values":["string","long"]},` + renamed + `]`, "\x0e", `{"@type":"Created","id":7}`, "\x02\x0e"},
		{twinEvents, twinEvents, "\x02\x0e", `{"@type":"Cancelled","id":7}`, "\x02\x0e"},
		{
			"[" + created + "," + paid + "]",
			"[" + strings.Replace(created, `"id"`, `"at"`, 1) + "," + paid + "]",
			"\x02\x0e", `{"@type":"Paid","at":7}`, "\x02\x0e",
		},
	} {
		written, latest := compile(t, c.writer), compile(t, c.latest)
		encode, err := avroEncoding(latest.Source, nil)
		if latest.Format == Protobuf {
			encode, err = protobufEncoding(latest.Source, nil, "")
		}
		if err != nil {
			t.Fatal(err)
		}
		d, _ := (&Decoder{Values: map[string]*Schema{"": written}, TypeNames: true}).WithChoices("", "", "")
		p := d.Value(t.Context(), &kgo.Record{Value: []byte(framed(1, c.body))})
		if got, err := encode(nil, p.Data); string(p.Data) != c.printed || string(got) != c.want {
			t.Errorf("%s: %q is printed as %s (%v), want %s; it becomes %q (%v)", c.writer, c.body, p.Data, p.Err, c.printed, got, err)
		}
	}
}

func TestTypeNamesApplyToASelectedMessage(t *testing.T) {
	s := &Schema{Name: "local", Source: proto3 + `message Paid { int32 cents = 1; } message Refunded { int32 cents = 1; }`}
	if err := s.compileProtobuf("Refunded", nil); err != nil {
		t.Fatal(err)
	}
	d := Decoder{Values: map[string]*Schema{"": s}, TypeNames: true}
	for _, value := range []string{"\x08\x05", framed(1, "\x00\x08\x05")} {
		if p := d.Value(t.Context(), kgo.StringRecord(value)); string(p.Data) != `{"@type":"Refunded","cents":5}` {
			t.Errorf("%q is printed as %s (%v)", value, p.Data, p.Err)
		}
	}
}

func TestANamedMessageMustMatchTheSelection(t *testing.T) {
	encode, err := protobufEncoding(`syntax = "proto3"; message A {} message B {}`, nil, "A")
	if err != nil {
		t.Fatal(err)
	}
	for document, want := range map[string]string{`{"@type":"B"}`: "but A is selected", `{"@type":"C"}`: "no message", `{"@type":1}`: "unknown field"} {
		if _, err := encode(nil, []byte(document)); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %s", document, err, want)
		}
	}
}

func TestAMessageWithAmbiguousIndexesIsNotEncoded(t *testing.T) {
	encode, err := protobufEncoding(`syntax = "proto3"; message M { message A {} map<string, string> tags = 1; message B { message C {} } }`, nil, "")
	if err != nil {
		t.Fatal(err)
	}
	for name, ambiguous := range map[string]bool{"M": false, "M.A": false, "M.B": true, "M.B.C": true} {
		if _, err := encode(nil, fmt.Appendf(nil, `{"@type":%q}`, name)); (err != nil) != ambiguous {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestWrappersAreOmittedForSearches(t *testing.T) {
	p := compile(t, field(`["int","long"]`)).apply(nil, []byte("\x02\x02"), true)
	if p.Unwrapped == nil || string(p.Unwrapped.Data) != `{"f":1}` {
		t.Errorf("%s is unwrapped as %v", p.Data, p.Unwrapped)
	}
}

// Only the last field tells the records apart, so each level tries both of them on the rest of the value.
func TestNestedUnionsTakeLittleWork(t *testing.T) {
	const depth = 60
	encode, err := avroEncoding(`{"type":"record","name":"A","fields":[{"name":"next","type":["null","A",
		{"type":"record","name":"B","fields":[{"name":"next","type":["null","A","B"]},{"name":"id","type":"string"}]}]},{"name":"id","type":"int"}]}`, nil)
	if err != nil {
		t.Fatal(err)
	}
	got, err := encode(nil, []byte(strings.Repeat(`{"next":`, depth)+"null"+strings.Repeat(`,"id":1}`, depth)))
	if want := strings.Repeat("\x02", depth-1) + "\x00" + strings.Repeat("\x02", depth); string(got) != want {
		t.Errorf("got %q, %v", got, err)
	}
}

// The writer's file has a map after Paid and after Refunded, so Refunded has the index 2.
func TestAnIndexBetweenMovedMapsIsNotGuessed(t *testing.T) {
	s := compile(t, `message Order { map<int32, int32> a = 1; map<int32, int32> b = 2; message Paid { int32 paid = 1; }
		message Refunded { int32 refunded = 1; int32 fee = 2; } message Cancelled { string reason = 1; } }`)
	if p := s.apply(nil, []byte("\x04\x00\x04\x08\x07"), true); !strings.Contains(fmt.Sprint(p.Err), "Order.Paid or Order.Refunded") {
		t.Errorf("got %s, %v", p.Data, p.Err)
	}
	if p := s.apply(nil, []byte("\x04\x00\x04\x08\x07\x10\x01"), true); string(p.Data) != `{"refunded":7,"fee":1}` {
		t.Errorf("got %s, %v", p.Data, p.Err)
	}
}

func TestTheFieldsOfOtherBranchesTakeNoWork(t *testing.T) {
	const count = 2000
	var fields []string
	for i := range 2000 {
		fields = append(fields, fmt.Sprintf(`{"name":"f%d","type":"int"}`, i))
	}
	encode, err := avroEncoding(`{"type":"array","items":[{"type":"record","name":"Small","fields":[{"name":"f1","type":"int"}]},
		{"type":"record","name":"Large","fields":[`+strings.Join(fields, ",")+`]}]}`, nil)
	if err != nil {
		t.Fatal(err)
	}
	got, err := encode(nil, []byte("["+strings.Repeat(`{"f1":1},`, count-1)+`{"f1":1}]`))
	if want := string(binary.AppendVarint(nil, count)) + strings.Repeat("\x00\x02", count) + "\x00"; err != nil || string(got) != want {
		t.Errorf("got %d bytes, %v; want %d", len(got), err, len(want))
	}
}

func TestANameThatAvroClientsResolveDifferentlyIsReported(t *testing.T) {
	used := []schema.Dependency{
		{Name: "Price", Text: `{"type":"record","name":"Price","fields":[{"name":"cents","type":"long"}]}`},
		{Name: "unused.Price", Text: `{"type":"record","name":"unused.Price","fields":[{"name":"old","type":["null","Price"]}]}`},
	}
	for name, ambiguous := range map[string]bool{"shop.Price": true, "shop.Order": false} {
		s := &Schema{Source: `{"type":"record","name":"` + name + `","fields":[{"name":"old","type":["null","Price"]}]}`}
		if err := s.compileAvro(used); err != nil {
			t.Fatal(err)
		}
		_, err := avroEncoding(s.Source, used)
		if p := s.apply([]byte{0}, []byte{0}, true); (p.Warning != nil) != ambiguous || (err != nil) != ambiguous {
			t.Errorf("%s: the decoder warns of %v, and the encoder fails with %v", name, p.Warning, err)
		}
	}
}

func TestADecimalThatMayStartWithItsLengthIsReported(t *testing.T) {
	s := &Schema{Source: `{"type":"bytes","logicalType":"decimal","precision":9,"scale":2}`}
	if err := s.compileAvro(nil); err != nil {
		t.Fatal(err)
	}
	for payload, doubtful := range map[string]bool{"\x04\xd2": false, "\x00": false, "\x04\x04\xd2": true} {
		if p := s.apply([]byte(payload), []byte(payload), true); errors.Is(p.Warning, ErrDoubtful) != doubtful {
			t.Errorf("%x: the warning is %v", payload, p.Warning)
		}
	}
}
