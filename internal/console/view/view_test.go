package view

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/client/serde"
)

func plain(spans []span) string {
	var b strings.Builder
	for _, s := range spans {
		b.WriteString(s.Text)
	}
	return b.String()
}

func TestHighlightKeepsTheDocument(t *testing.T) {
	const source = ` {"id":9007199254740993, "a\"{":["x\\",{},[],null,-1.0e3],"é":{"b":"c: d"}}`
	var want bytes.Buffer
	if err := json.Indent(&want, []byte(source), "", "  "); err != nil {
		t.Fatal(err)
	}
	if got := plain(highlight([]byte(source), true)); got != want.String() {
		t.Errorf("got %s, want %s", got, &want)
	}
	squeeze := strings.NewReplacer(" ", "").Replace
	for n := range len(source) {
		if got := plain(highlight([]byte(source[:n]), false)); squeeze(got) != squeeze(strings.ToValidUTF8(source[:n], "")) {
			t.Errorf("%s became %s", source[:n], got)
		}
	}
}

func TestDocumentsAreBounded(t *testing.T) {
	for _, format := range []serde.Format{serde.Text, serde.JSON, serde.Binary} {
		if d := newDocument(bytes.Repeat([]byte("["), 10<<20), format); !d.Clipped || len(plain(d.Spans)) > 2<<20 {
			t.Errorf("%s: %d bytes, clipped: %t", format, len(plain(d.Spans)), d.Clipped)
		}
	}
}
