package clients

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"math/big"
	"net/http"
	"net/http/httptest"
	"reflect"
	"strconv"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/client/serde"
	"github.com/chronik-stream/chronik/internal/client/subjects"
)

// serialized is the output of python/serialized.py.
type serialized struct {
	Responses map[string]json.RawMessage // of the registry, by path
	Records   []struct {
		Value        []byte
		Headers      []kgo.RecordHeader
		Plain, Shown json.RawMessage
	}
}

func TestDecodingAgreesWithConfluentSerializers(t *testing.T) {
	t.Parallel()
	const count = 1000
	for _, format := range []string{"avro", "protobuf"} {
		t.Run(format, func(t *testing.T) {
			var stderr bytes.Buffer
			var got serialized
			cmd := pythonCommand(t, "python/serialized.py", format, strconv.Itoa(count))
			cmd.Stderr, cmd.Env = &stderr, append(cmd.Env, "PYTHONDONTWRITEBYTECODE=1")
			out, err := cmd.Output()
			if err = cmp.Or(err, json.Unmarshal(out, &got)); err != nil || len(got.Records) != count {
				t.Fatalf("%d records, %v\n%s", len(got.Records), err, stderr.Bytes()[max(0, stderr.Len()-3000):])
			}
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { _, _ = w.Write(got.Responses[r.URL.Path]) }))
			defer server.Close()
			client, err := subjects.New(server.URL, subjects.Access{})
			if err != nil {
				t.Fatal(err)
			}
			registry := serde.NewRegistry(client)
			for i, r := range got.Records {
				p := (&serde.Decoder{Registry: registry}).Value(t.Context(), &kgo.Record{Value: r.Value, Headers: r.Headers})
				if err := cmp.Or(p.Err, p.Warning); err != nil {
					t.Errorf("record %d: %v", i, err)
				} else if !decodedAs(t, p.Data, r.Plain) || !decodedAs(t, p.Shown(), r.Shown) {
					t.Errorf("record %d:\ngot   %s\nwant  %s\nshown %s\nwant  %s", i, p.Data, r.Plain, p.Shown(), r.Shown)
				}
				if format == "avro" {
					checkEncoding(t, registry, fmt.Sprintf("t%d-value", i), r.Shown, r.Shown)
					checkEncoding(t, registry, fmt.Sprintf("t%d-value", i), p.Data, r.Shown) // it names each ambiguous branch
				}
			}
		})
	}
}

func decodedAs(t *testing.T, got, want []byte) bool {
	t.Helper()
	decoded, expected := exactJSON(t, got), exactJSON(t, want)
	resolveOptionalTypes(decoded, expected)
	return reflect.DeepEqual(decoded, expected)
}

// resolveOptionalTypes turns each "@type?" in want into "@type" if got has that member, and removes it otherwise.
func resolveOptionalTypes(got, want any) {
	switch want := want.(type) {
	case []any:
		elements, _ := got.([]any)
		for i := range min(len(elements), len(want)) {
			resolveOptionalTypes(elements[i], want[i])
		}
	case map[string]any:
		members, _ := got.(map[string]any)
		if name, optional := want["@type?"]; optional && members["@type"] != nil {
			want["@type"] = name
		}
		delete(want, "@type?")
		for key, value := range want {
			resolveOptionalTypes(members[key], value)
		}
	}
}

// checkEncoding checks how the console shows a document after encoding and decoding.
func checkEncoding(t *testing.T, registry *serde.Registry, subject string, document, shown []byte) {
	t.Helper()
	r := &kgo.Record{Value: document}
	encoder, err := serde.NewEncoder(t.Context(), registry.Client(), serde.Selection{}, serde.Selection{Subject: subject, Version: 1})
	if err == nil {
		err = encoder.Encode(r)
	}
	p := (&serde.Decoder{Registry: registry}).Value(t.Context(), r)
	if err := cmp.Or(err, p.Err); err != nil || !reflect.DeepEqual(exactJSON(t, p.Shown()), exactJSON(t, shown)) {
		t.Errorf("%s: %s became %s, %v", subject, document, p.Shown(), err)
	}
}

// exactJSON parses a document, with each number as a reduced fraction.
func exactJSON(t *testing.T, document []byte) (value any) {
	t.Helper()
	d := json.NewDecoder(bytes.NewReader(document))
	d.UseNumber()
	if err := d.Decode(&value); err != nil {
		t.Fatalf("%s: %v", document, err)
	}
	return reduceNumbers(value)
}

func reduceNumbers(value any) any {
	switch v := value.(type) {
	case json.Number:
		n, _ := new(big.Rat).SetString(v.String())
		return json.Number(n.String())
	case []any:
		for i := range v {
			v[i] = reduceNumbers(v[i])
		}
	case map[string]any:
		for key := range v {
			v[key] = reduceNumbers(v[key])
		}
	}
	return value
}
