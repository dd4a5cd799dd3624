package messages

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/serde"
)

func withValue(value string, headers ...kgo.RecordHeader) *serde.Decoded {
	return &serde.Decoded{Value: serde.Payload{Data: []byte(value)}, Headers: headers}
}

func where(condition string) (*Filter, error) { return Criteria{Fields: []string{condition}}.Compile() }

var invalidConditions = []string{
	"", "()", "a=1 &&", "|| a=1", "(a=1", "(a=1))", "a=1 || b=2)", "(a=1) b=2", "a=1 &&& b=2", "a>1 & b=x", "a=1 | b=x", "a=1 AND b=2",
	"a>1 b=2", "1<a<5", "a!==1", "a<>1", "a===1", "a~=x", "a>", "a>1)", "!a", "a!1", "a=>1 || b=2", `a="x || b=2`, `a="x" and b="y"`, "not(a=1)",
	strings.Repeat("(", 1000) + "a" + strings.Repeat(")", 1000),
}

func TestInvalidConditionsAreRejected(t *testing.T) {
	for _, condition := range invalidConditions {
		if _, err := where(condition); !errors.As(err, new(client.InputError)) {
			t.Errorf("%q: got %v", condition, err)
		}
	}
}

func TestUnambiguousTextNeedsNoQuotes(t *testing.T) {
	for _, text := range []string{"", "New York", "O'Brien", "f(x)", ":)", ":(", "/?a=1&b=2", "a|b", "salt and pepper", "R & D", `C:\tmp\`, "<b>", "~/x", "eA=="} {
		record := withValue(string(must(json.Marshal(map[string]string{"name (full)": text}))))
		for _, condition := range []string{"name (full)=" + text, "name (full)='" + text + "'"} {
			if f, err := where(condition); err != nil || !f.Match(record) || f.Warnings() != nil {
				t.Errorf("%s does not match; error %v", condition, err)
			}
		}
	}
}

func TestDoubtfulValuesAreLiteralWithAWarning(t *testing.T) {
	for condition, text := range map[string]string{
		"a=<18": "<18", "a=>65": ">65", "a=>=": ">=", "a=~1.2": "~1.2", "a = =x": "=x", "a='t Hooft": "'t Hooft", "a>=AT&T": "AT&T",
		`a~"x" not found`: `key "x" not found`, `a="say "x=1""`: `say "x=1"`, "n>0 && a=:) && n": ":)",
	} {
		record := withValue(string(must(json.Marshal(map[string]any{"a": text, "n": 1}))))
		if f, err := where(condition); err != nil || !f.Match(record) || f.Match(withValue(`{"a":"A","n":1}`)) || len(f.Warnings()) != 1 {
			t.Errorf("%s: want a match of %s and a warning; error %v", condition, text, err)
		}
	}
}

func TestTimesCompareInBothForms(t *testing.T) {
	record := &serde.Decoded{Value: serde.Payload{Data: []byte(`{"at":3600000}`), Readable: []byte(`{"at":"1970-01-01T01:00:00.000Z"}`)}}
	for condition, want := range map[string]bool{
		"at=3600000": true, "at!=3600000": false, "at~1970": true, "at=1970-01-01T01:00:00.000Z": true, "at!=1970-01-01T01:00:00.000Z": false,
		"at>=1970-01-01 01:00": true, "at>1970-01-01 01:00": false, "at>1970-01-01T02:00+02:00": true,
	} {
		if must(where(condition)).Match(record) != want {
			t.Errorf("%s: want %t", condition, want)
		}
	}
}

func TestConditionsMayOmitTheBranchOfAUnion(t *testing.T) {
	record := &serde.Decoded{Value: serde.Payload{Data: []byte(`{"n":{"long":5}}`), Unwrapped: &serde.Payload{Data: []byte(`{"n":5}`)}}}
	for condition, want := range map[string]bool{"n=5": true, "n!=5": false, "n>5": false, "n.long=5": true, "n.int=5": false} {
		if must(where(condition)).Match(record) != want {
			t.Errorf("%s: want %t", condition, want)
		}
	}
	if !must(Criteria{Text: `"n":5`}.Compile()).Match(record) {
		t.Error("a search misses the value without its wrapper")
	}
}

func TestShownTextIsFound(t *testing.T) {
	const document = `{"city":"M\u00fcnchen \ud83d\ude00","url":"a\/b","raw":"\\u0041","list":"x,y","n":[1,2]}`
	for text, want := range map[string]bool{
		"MÜNCHEN 😀": true, `M\u00fc`: true, "a/b": true, `"city": "München`: true, `url": "a`: true, "[\n    1,     2   ]": true,
		"x, y": false, `\A`: false, "Mün chen": false, "63 69": false,
	} {
		if must(Criteria{Text: text}.Compile()).Match(withValue(document)) != want {
			t.Errorf("%q: want %t", text, want)
		}
	}
	if !must(Criteria{Text: "61 ff"}.Compile()).Match(withValue("a\xff")) || !must(Criteria{Regexp: "Mü.c"}.Compile()).Match(withValue(document)) {
		t.Error("a search misses hexadecimal bytes or an escaped character")
	}
}

// sample is a record of the model. Either field may be missing.
type sample struct {
	N *int    `json:"n,omitempty"`
	S *string `json:"s,omitempty"`
}

var sampleTexts = []string{"a", "A b", "<é>", "x && y", "x||y", "(", ")", "it's", `"q"`, `\`, ""}

type generator struct{ *rand.Rand }

func (g generator) pick(from ...string) string { return from[g.IntN(len(from))] }

// condition returns a condition with its meaning. Within a conjunction, a disjunction needs parentheses.
func (g generator) condition(depth int, inConjunction bool) (text string, holds func(sample) bool) {
	if depth == 0 || g.IntN(4) == 0 {
		return g.comparison()
	}
	operator := g.pick("&&", "||")
	leftText, left := g.condition(depth-1, operator == "&&")
	rightText, right := g.condition(depth-1, operator == "&&")
	if text = leftText + g.pick("", " ") + operator + g.pick("", " ") + rightText; operator == "||" && inConjunction || g.IntN(4) == 0 {
		text = "(" + text + g.pick(")", " )")
	}
	if operator == "&&" {
		return text, func(s sample) bool { return left(s) && right(s) }
	}
	return text, func(s sample) bool { return left(s) || right(s) }
}

func (g generator) comparison() (string, func(sample) bool) {
	switch space := g.pick("", " "); g.IntN(5) {
	case 0:
		return "n", func(s sample) bool { return s.N != nil }
	case 1, 2:
		operator, n := g.pick("=", "!=", "<", "<=", ">", ">="), g.IntN(20)-5
		return fmt.Sprint("n", space, operator, space, n), func(s sample) bool {
			return s.N != nil && map[string]bool{"=": *s.N == n, "!=": *s.N != n, "<": *s.N < n, "<=": *s.N <= n, ">": *s.N > n, ">=": *s.N >= n}[operator]
		}
	default:
		operator, text, quote := g.pick("=", "!=", "~"), g.pick(sampleTexts...), `'`
		if !strings.ContainsAny(text, `&|()"`) {
			quote = g.pick("", `"`)
		}
		return "s" + space + operator + space + quote + text + quote, func(s sample) bool {
			return s.S != nil && map[string]bool{"=": *s.S == text, "!=": *s.S != text, "~": strings.Contains(strings.ToLower(*s.S), strings.ToLower(text))}[operator]
		}
	}
}

func TestSearchesAgreeWithAModel(t *testing.T) {
	g := generator{rand.New(rand.NewPCG(5, 6))}
	samples := make([]sample, 100)
	var records []*kgo.Record
	for i := range samples {
		if g.IntN(5) > 0 {
			samples[i].N = new(g.IntN(20) - 5)
		}
		if g.IntN(5) > 0 {
			samples[i].S = new(g.pick(sampleTexts...))
		}
		records = append(records, kgo.SliceRecord(must(json.MarshalIndent(samples[i], "", g.pick("", "\t")))))
	}
	reader, ranges := topicWith(t, records)
	for range 1000 {
		condition, holds := g.condition(4, false)
		text := g.pick("", "", "<É", "&& y")
		filter, err := Criteria{Fields: []string{condition}, Text: text}.Compile()
		if err != nil {
			t.Fatal(err)
		}
		s := &Search{Query: Query{reader, &serde.Decoder{}, filter}, Limit: len(samples)}
		err = s.Run(t.Context(), ranges)
		var got, want []int
		for _, h := range s.Progress().Hits {
			got = append(got, int(h.Offset))
		}
		for i, sample := range samples {
			if holds(sample) && (text == "" || sample.S != nil && strings.Contains(*sample.S, strings.ToLower(text))) {
				want = append(want, i)
			}
		}
		if err != nil || !slices.Equal(got, want) {
			t.Fatalf("%s with text %q: got %v, %v; want %v", condition, text, got, err, want)
		}
	}
}

func FuzzParseExpression(f *testing.F) {
	for _, seed := range append([]string{`a>1&&(b="x)"||c[*].d~y)`, "a=2 || b"}, invalidConditions...) {
		f.Add(seed, `{"a":2,"b":"x)","c":[{"d":"y"}]}`)
	}
	f.Fuzz(func(t *testing.T, condition, value string) {
		filter, err := where(condition)
		if err != nil {
			if !errors.As(err, new(client.InputError)) {
				t.Fatal(err)
			}
			return
		}
		want := filter.Match(withValue(value))
		if twice, err := where(condition + " || " + condition); err == nil && filter.Warnings() == nil && twice.Match(withValue(value)) != want {
			t.Errorf("%q changes its meaning in a disjunction", condition)
		}
	})
}
