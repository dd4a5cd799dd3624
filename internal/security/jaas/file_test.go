package jaas

import (
	"fmt"
	"maps"
	"strings"
	"testing"
)

func TestFileAsConfiguration(t *testing.T) {
	want := map[string]string{"a b": `}"\n;`}
	module := Module{Class: Plain, Options: map[string]string{"user_a b": want["a b"]}}.String()
	server := "/* { */ KafkaServer {\r\n" + module + "\r\n};\n"
	client := "KafkaClient {" + Plain + ` required user_c="d";};`
	if got := PlainPasswords(server + client); !maps.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if _, err := ParseFile("# users\n" + server); !strings.Contains(fmt.Sprint(err), "use //") {
		t.Errorf("with a # comment: %v", err)
	}
	for text, want := range map[string]string{
		client:                         "no KafkaServer section",
		server + server:                "earlier section",
		server + module:                "section 2 does not start",
		server + "x.KafkaServer {};":   "single listener",
		"KafkaServer {" + module:       "no closing brace",
		"KafkaServer { M required };":  "semicolon",
		"KafkaServer { M required; };": "unsupported login module",
	} {
		if err := Check(text); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %q", text, err, want)
		}
	}
}
