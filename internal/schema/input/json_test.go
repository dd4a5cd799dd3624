package input

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"
)

// randomJSON returns a text with escapes, repeated names, and objects on both sides of the size at which they get an index.
func randomJSON(r *rand.Rand, depth int) string {
	pick := func(choices ...string) string { return choices[r.IntN(len(choices))] }
	parts := make([]string, r.IntN(3+40*depth))
	switch r.IntN(2 + 2*min(depth, 1)) {
	case 0:
		return pick("0", "-1.5e+3", "true", "false", "null") + pick("", " ", "\r\n", "\t")
	case 1:
		return `"` + pick("", `\\`, `\"`, "é") + pick("", `\\`, `\"`, ",]}", `\u0041`) + `"`
	case 2:
		for i := range parts {
			parts[i] = randomJSON(r, depth-1)
		}
		return "[" + strings.Join(parts, ",") + "]"
	}
	for i := range parts {
		parts[i] = fmt.Sprintf(`"%d": %s`, r.IntN(100), randomJSON(r, depth-1))
	}
	return "{" + strings.Join(parts, ",") + "}"
}

func wantValue(t *testing.T, got *Value, want any) {
	t.Helper()
	var printed any
	if err := json.Unmarshal(got.Append(nil, false), &printed); err != nil || !reflect.DeepEqual(printed, want) {
		t.Fatalf("got %v and %v, want %v", printed, err, want)
	}
	members, _ := want.(map[string]any)
	if len(got.Members()) != len(members) {
		t.Fatalf("got %d members, want %v", len(got.Members()), members)
	}
	for name, member := range members {
		wantValue(t, got.Get(name), member)
	}
}

func TestParseJSONAgreesWithTheStandardLibrary(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for range 300 {
		data := []byte(randomJSON(r, 2))
		var want any
		if err := json.Unmarshal(data, &want); err != nil {
			t.Fatal(err)
		}
		got, err := ParseJSON(data)
		if err != nil {
			t.Fatalf("%s: %v", data, err)
		}
		wantValue(t, got, want)
		cut := data[:r.IntN(len(data))]
		if _, err := ParseJSON(cut); (err == nil) != json.Valid(cut) {
			t.Fatalf("%s: got the error %v", cut, err)
		}
	}
}

func BenchmarkParseJSON(b *testing.B) {
	data := []byte("{")
	for i := range 10 {
		data = fmt.Appendf(data, `"n%[1]d":1000000,"s%[1]d":"%[2]s",`, i, strings.Repeat("x", 80))
	}
	data[len(data)-1] = '}'
	b.SetBytes(int64(len(data)))
	for b.Loop() {
		if _, err := ParseJSON(data); err != nil {
			b.Fatal(err)
		}
	}
}
