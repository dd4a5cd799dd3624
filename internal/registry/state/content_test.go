package state

import (
	"crypto/md5"
	"testing"

	"github.com/chronik-stream/chronik/internal/schema"
)

func TestAGUIDOrdersKeysLikeJava(t *testing.T) {
	const emoji, fullWidth = "\U0001F600", "\uFF21"
	c := Content{Text: `"int"`, Metadata: &Metadata{Properties: map[string]string{fullWidth: "2", emoji: "1"}}}
	want := schema.GUID(md5.Sum([]byte(`"int"` + "\x01" + emoji + "1" + fullWidth + "2"))).String()
	if got := c.guid(); got != want {
		t.Errorf("GUID %s, want %s", got, want)
	}
}
