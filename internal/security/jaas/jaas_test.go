package jaas

import (
	"fmt"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/testutil/alloctest"
)

func TestFirstModuleDecidesAPassword(t *testing.T) {
	text := Plain + " required user_a=first; " + Plain + " required user_a=second user_b=only;"
	if got, want := fmt.Sprint(PlainPasswords(text)), "map[a:first b:only]"; got != want {
		t.Errorf("passwords are %s, want %s", got, want)
	}
}

func TestParse(t *testing.T) {
	for text, want := range map[string]string{
		"": "[]",
		Plain + ` required user_alice="a b;c=d" user_bob='x"y' username=admin password="say \"hi\" \\ there";`: `map[alice:a b;c=d bob:x"y]`,
		Plain + ` required user_a="My\new\1012\477\q\ü\8";`:                                                    "map[a:My\newA2'7qü8]",

		Scram + " required;": "map[]",
		Plain + " required /* user_a=b */ user_c=//d // user_e=f\r user_g=\"/*h*/\"; // end": "map[c://d g:/*h*/]",
		"\n" + Plain + "\n required\n user_a-b.c = d ;\n" + Scram + " optional user_e=f;":    "map[a-b.c:d]",
	} {
		if _, err := Parse(text); err != nil || Check(text) != nil {
			t.Errorf("%s: %v, %v", text, err, Check(text))
		}
		if got := fmt.Sprint(PlainPasswords(text)); text != "" && got != want {
			t.Errorf("%s: passwords are %s, want %s", text, got, want)
		}
	}
	for text, why := range map[string]string{
		Plain: "consists of a class name",

		Plain + ` required`:                             "does not end with a semicolon",
		Plain + ` required user_a="secret"`:             "does not end with a semicolon",
		Plain + ` required user_a="secret;`:             "not closed",
		Plain + ` required user_a secret;`:              "option 1",
		Plain + ` required user_a=;`:                    "option 1",
		"; " + Plain + ` required user_a=secret;`:       "consists of a class name",
		`com.example.Login required user_a="secret";`:   "unsupported login module",
		Plain + ` required user_a="x" = "secret" "b" ;`: "option 2",
		Plain + ` required user_a=x;secret user_b=y;`:   "option 1 of login module 2",
		Plain + ` required user_a=x;secret user_b`:      "does not end with a semicolon",
	} {
		err := Check(text)
		if err == nil || !strings.Contains(err.Error(), why) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: %v, want %s", text, err, why)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add(Plain + ` required user_a="b\"" c='d';`)
	f.Add(strings.Repeat("=", 10_000))
	f.Add(strings.Repeat("a b;", 2000))
	f.Add(strings.Repeat("=", 2*maxSize))
	f.Fuzz(func(t *testing.T, text string) {
		var modules []Module
		var err error
		if used := alloctest.Bytes(func() { modules, err = Parse(text) }); used > uint64(160*min(len(text), maxSize)+64<<10) {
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
