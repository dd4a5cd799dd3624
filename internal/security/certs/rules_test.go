package certs

import (
	"errors"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/testutil/alloctest"
)

func TestMistakesInRules(t *testing.T) {
	for text, want := range map[string]string{
		"RULE:^CN=(.*)$/$1":       `rule "^CN=(.*)$/$1" is incomplete; use RULE:pattern/replacement/`,
		"DEFAULTS":                `"S"; use DEFAULT or RULE:pattern/replacement/, optionally followed by L or U`,
		"RULE:^CN=(.*)$/$1/X":     `invalid rule "X"`,
		"RULE:(?=CN).*/x/":        "error parsing regexp: invalid or unsupported Perl syntax",
		"RULE:[a-z&&[^b]]*/x/":    "nested character class",
		"RULE:CN=.*/$1/":          `replacement "$1" refers to a group, but the pattern has none`,
		"RULE:CN=(.*)/$x/":        "has a stray $",
		"RULE:CN=(.*)/$1/L,Other": `invalid rule "Other"`,
	} {
		if _, err := ParseRules(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %s", text, err, want)
		}
	}
	rules, err := ParseRules("RULE:^CN=(.*?),OU=Nodes$/$1/L")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := rules.Name("CN=a,OU=People"); !errors.Is(err, ErrNoRule) {
		t.Errorf("a subject without a rule: %v", err)
	}
}

func TestLowerCaseKeepsUsersApart(t *testing.T) {
	rules, err := ParseRules("RULE:^CN=(.*)$/$1/L")
	if err != nil {
		t.Fatal(err)
	}
	if name, err := rules.Name("CN=ADMİN"); name != "admi\u0307n" || err != nil {
		t.Errorf("got %q, %v", name, err)
	}
}

// mostMemory is what rules or a key store may take to be read.
const mostMemory = 128 << 20

// Hundreds of usual rules are read. Those that stand for much more than they are long are refused before they take the memory.
func TestLargeRules(t *testing.T) {
	if rules, err := ParseRules(strings.Repeat(`RULE:^CN=([^,]{1,64}),OU=ServiceUsers.*$/$1/L,`, 500)); err != nil || len(rules) != 500 {
		t.Errorf("%d usual rules of 500: %v", len(rules), err)
	}
	for _, part := range []string{"x", ".", "(x)", "x?", `\pL`, "x{1000}", `\pL{500}`, "(x{10}y?){0,50}"} {
		for _, n := range []int{1, 20, maxPattern / len(part), maxRulesSize/len(part) + 1} {
			for _, text := range []string{"RULE:" + strings.Repeat(part, n) + "/x/", strings.Repeat("RULE:"+part+"/x/,", n)} {
				var err error
				if used := alloctest.Bytes(func() { _, err = ParseRules(text) }); used > mostMemory {
					t.Errorf("%d MiB for the %d bytes of %.40s", used>>20, len(text), text)
				}
				if n == 1 && err != nil || len(text) > maxRulesSize && !errors.Is(err, errRulesTooLarge) {
					t.Errorf("%d bytes of %.40s: %.200v", len(text), text, err)
				}
			}
		}
	}
}

func FuzzRules(f *testing.F) {
	f.Add("RULE:^CN=(.*?),OU=ServiceUsers.*$/$1/,RULE:^([^,]*).*$/$1/L,DEFAULT", "CN=a,OU=ServiceUsers,O=x")
	f.Add(`RULE:.*/x\/$0/U`, "ß")
	f.Fuzz(func(t *testing.T, text, subject string) {
		var rules Rules
		var err error
		if used := alloctest.Bytes(func() { rules, err = ParseRules(text) }); used > mostMemory {
			t.Errorf("%d MiB for %q", used>>20, text)
		}
		if err != nil || len(text) > 200 || len(subject) > 200 { // a match takes as long as their product
			return
		}
		if name, err := rules.Name(subject); err == nil && len(rules) == 0 {
			t.Errorf("without a rule %q is %q", subject, name)
		}
	})
}
