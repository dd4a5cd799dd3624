package messages

import (
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestFieldConditions(t *testing.T) {
	value := []byte(`{"id":9007199254740993,"total":12.50,"sum":12345678901234567890.11,"zip":"007","long":"100","@type":"Order","a.b":1,"none":null,
		"day":"2026-01-02","tags":["x","y"],"empty":[],"items":[{"sku":"a=b"},{"sku":"c d"}]}`)
	for want, conditions := range map[bool][]string{
		true: {
			"id=9007199254740993", "id>9007199254740992", "total=12.5", "$.total >= 12.5", "total<100", "long>20", "@type~ORD", `a\.b==1`, "none=null",
			"day>2025-12-31", "tags=y", "tags[*]=y", "items[0].sku=a=b", `items[*].sku="c d"`, "zip", "empty", "zip!=7", "sum>12345678901234567890.10", "trace.id=t1",
		},
		false: {"id=9007199254740992", "total>12.5", "sum=12345678901234567890.10", "zip=7", "@type=order", "@type>5", "none>5", "missing", "missing!=1", "items[*].missing", "items[1].sku=a=b"},
	} {
		for _, c := range conditions {
			f, err := Criteria{Fields: []string{c}}.Compile()
			if err != nil || f.Match(withValue(string(value), kgo.RecordHeader{Key: "trace.id", Value: []byte("t1")})) != want {
				t.Errorf("%s: want %t; error %v", c, want, err)
			}
		}
	}
}

func TestFastTextTestsAgreeWithTheStandardLibrary(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	pick := func(n int, from ...string) (s string) {
		for range 1 + random.IntN(n) {
			s += from[random.IntN(len(from))]
		}
		return s
	}
	letters := strings.Split("aAzZkK@[`{éÉ1", "")
	for range 5000 {
		data, needle := pick(30, letters...), pick(2, letters...)
		if want := strings.Contains(strings.ToLower(data), strings.ToLower(needle)); containsFold(needle)([]byte(data)) != want {
			t.Fatalf("%q in %q: want %t", needle, data, want)
		}
		data = pick(6, "a", "A", "k", "\u212a", "\xff", "É")
		re, err := regexp.Compile(pick(7, "a", "k", "é", "\uFFFD", "|", "(", ")", "+", "*", "?", "(?i)", "^", "."))
		if err == nil && matchRegexp(re)([]byte(data)) != re.MatchString(data) {
			t.Fatalf("%s differs on %q", re, data)
		}
	}
}
