package kerberos

import (
	"os"
	"strings"
	"testing"
)

// testdata/ShortNames.java has recorded the results of Kafka's KerberosShortNamer.
func TestRulesAgreeWithKafka(t *testing.T) {
	recorded, err := os.ReadFile("testdata/shortnames.txt")
	check(t, err)
	outcomes := map[string]int{}
	for line := range strings.Lines(string(recorded)) {
		fields := strings.Split(strings.TrimSuffix(line, "\n"), "\t")
		text, name, want := fields[0], fields[1], fields[2]
		if want == "user:" { // unlike Kafka, Chronik rejects an empty name
			want = "rejected"
		}
		if got := mapName(text, name); got != want {
			t.Errorf("%s maps %s to %s, want %s", text, name, got, want)
		}
		outcome, _, _ := strings.Cut(want, ":")
		outcomes[outcome]++
	}
	if outcomes["user"] < 250 || outcomes["rejected"] < 250 || outcomes["invalid"] < 10 {
		t.Errorf("the cases are unbalanced: %v", outcomes)
	}
}

func mapName(text, name string) string {
	rules, err := ParseRules(strings.Split(text, ","))
	if err != nil {
		return "invalid"
	}
	p, _ := parsePrincipal(name, "")
	user, err := rules.user(p, realm)
	if err != nil {
		return "rejected"
	}
	return "user:" + user
}

func TestLetterCaseIsJavas(t *testing.T) {
	for _, tt := range []struct{ flag, name, want string }{
		{"L", "ADMİN", "admi\u0307n"},
		{"L", "ΝΙΚΟΣ", "νικος"},
		{"U", "weiß", "WEISS"},
		{"U", "\ufb01ona", "FIONA"},
	} {
		if got := mapName("RULE:[1:$1]/"+tt.flag, tt.name+"@"+realm); got != "user:"+tt.want {
			t.Errorf("/%s maps %s to %s, want %s", tt.flag, tt.name, got, tt.want)
		}
	}
}

func TestUnicodeFlagKeepsMatchesGreedy(t *testing.T) {
	if got := mapName("RULE:[1:$1@$0]s/(?U)@.*//", "alice@"+realm); got != "user:alice" {
		t.Errorf("got %s", got)
	}
}

// Each rejected name is one that Kafka maps to another user than Go's packages would.
func TestUncertainNamesAreRejected(t *testing.T) {
	for _, tt := range []struct{ rule, name, want string }{
		{"s/(?i)kafka/root/", "\u212aafka", "rejected"},
		{"s/(?i)sam/root/", "\u017fam", "rejected"},
		{"s/(?i)R/x/", "jürgen", "user:jüxgen"},
		{`s/\brgen//`, "jürgen", "rejected"},
		{`(j\B.*),DEFAULT`, "jürgen", "rejected"},
		{`s/(?U)\W//g`, "jürgen", "rejected"},
		{`s/\b/_/g`, "a.b", "user:_a_._b_"},
		{`s/(?:(\w+)[(.)]+)?(\w)+/$1$2/`, "ab.cd", "user:abd"},
		{"s/$/x/", "a\u2028", "rejected"},
		{"s//-/g", "\U0001f600", "rejected"},
		{`(\p{L}+)`, "jürgen", "user:jürgen"},
		{`(\p{L}+)`, "\u2c2f", "rejected"},
		{"/L", "ΑΣ1Α", "rejected"},
		{"/L", "\u2c2f", "rejected"},
		{"/L", "Aさく.ก", "user:aさく.ก"},
	} {
		if got := mapName("RULE:[1:$1]"+tt.rule, tt.name+"@"+realm); got != tt.want {
			t.Errorf("%s maps %s to %s, want %s", tt.rule, tt.name, got, tt.want)
		}
	}
}

func TestNoPrincipalBecomesTheWildcardUser(t *testing.T) {
	for _, tt := range []struct{ rules, name, want string }{
		{"DEFAULT", "*", "rejected"},
		{"DEFAULT", "*/admin", "rejected"},
		{"RULE:[1:$1](bob)s/.+/*/L,DEFAULT", "bob", "rejected"},
		{`RULE:[1:$1]s/\*/star/`, "*", "user:star"},
		{"DEFAULT", "a*", "user:a*"},
	} {
		if got := mapName(tt.rules, tt.name+"@"+realm); got != tt.want {
			t.Errorf("%s maps %s to %s, want %s", tt.rules, tt.name, got, tt.want)
		}
	}
}

func TestInvalidRules(t *testing.T) {
	for rule, want := range map[string]string{
		"default":                       "use DEFAULT or RULE:",
		"RULE:[1:$1](a{1":               "without commas",
		"RULE:[1:$2]":                   "the format has $2; use $0 to $1",
		"RULE:[1:$x]":                   "the format has $;",
		"RULE:[1:$1]s/(a)/$2/":          "refers to group 2",
		`RULE:[1:$1]s/\p{Punct}//`:      "another meaning in Java",
		"RULE:[1:$1]s/(?i)ü/ue/":        "only to ASCII",
		"RULE:[1:$1]s/(?iU)@.*//":       "write the flag U separately",
		`RULE:[1:$1](\0141)`:            "octal escapes",
		"RULE:[1:$1]([].])":             "escape ]",
		"RULE:[1:$1](a{01})":            "escape {",
		"RULE:[1:$1]s/a(?i){2}//":       "nothing to repeat",
		"RULE:[1:$1]s/(a*)*/$1/":        "can match an empty text",
		`RULE:[1:$1]s/(?:(\W))*\S/$1/g`: "contains a capturing group",
		"RULE:[1:$1]s/((a))+$|$/$2/":    "contains a capturing group",
		"RULE:[1:$1]s/(?=a)/b/":         "unsupported pattern",
		"RULE:[1:$1]([a-z&&[^b]])":      "nested character class",
		"RULE:[1:$1](" + strings.Repeat("x{1000}", 30) + ")": "too large",
	} {
		_, err := ParseRules([]string{"DEFAULT", rule})
		wantError(t, err, want)
	}
}
