package config

import (
	"fmt"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/testutil/alloctest"
)

func TestParseJAAS(t *testing.T) {
	for text, want := range map[string]string{
		"": "[]",
		plainModule + ` required user_alice="a b;c=d" user_bob='x"y' username=admin password="say \"hi\" \\ there";`: `map[alice:a b;c=d bob:x"y]`,
		plainModule + ` required user_a="My\new\1012\477\q\ü\8";`:                                                    "map[a:My\newA2'7qü8]",

		scramModule + " required;": "map[]",
		"\n" + plainModule + "\n required\n user_a-b.c = d ;\n" + scramModule + " optional user_e=f;": "map[a-b.c:d]",
	} {
		if _, err := ParseJAAS(text); err != nil || checkJAAS(text) != nil {
			t.Errorf("%s: %v, %v", text, err, checkJAAS(text))
		}
		if got := fmt.Sprint(PlainPasswords(text)); text != "" && got != want {
			t.Errorf("%s: passwords are %s, want %s", text, got, want)
		}
	}
	for text, why := range map[string]string{
		plainModule: "a login module is a class",

		plainModule + ` required`:                             "semicolon behind",
		plainModule + ` required user_a="secret"`:             "semicolon behind",
		plainModule + ` required user_a="secret;`:             "quotation mark",
		plainModule + ` required user_a secret;`:              "option 1",
		plainModule + ` required user_a=;`:                    "option 1",
		"; " + plainModule + ` required user_a=secret;`:       "a login module is a class",
		`com.example.Login required user_a="secret";`:         "no class is loaded",
		plainModule + ` required user_a="x" = "secret" "b" ;`: "option 2",
		plainModule + ` required user_a=x;secret user_b=y;`:   "option 1 of login module 2",
		plainModule + ` required user_a=x;secret user_b`:      "semicolon behind",
	} {
		err := checkJAAS(text)
		if err == nil || !strings.Contains(err.Error(), why) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: %v, want %s", text, err, why)
		}
	}
}

func FuzzParseJAAS(f *testing.F) {
	f.Add(plainModule + ` required user_a="b\"" c='d';`)
	f.Add(strings.Repeat("=", 10_000))
	f.Add(strings.Repeat("a b;", 2000))
	f.Add(strings.Repeat("=", 2*maxValue))
	f.Fuzz(func(t *testing.T, text string) {
		var modules []LoginModule
		var err error
		if used := alloctest.Bytes(func() { modules, err = ParseJAAS(text) }); used > uint64(160*min(len(text), maxValue)+64<<10) {
			t.Errorf("%d bytes of memory for %d", used, len(text))
		}
		if err != nil {
			return
		}
		size := 0
		for _, m := range modules {
			size += len(m.Class)
			for name, value := range m.Options {
				size += len(name) + len(value)
			}
		}
		if size > len(text) {
			t.Errorf("%d bytes have been made of %d", size, len(text))
		}
	})
}
