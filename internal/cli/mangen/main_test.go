package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func TestGenerate(t *testing.T) {
	dir := t.TempDir()
	if err := generate("1.2.3", dir); err != nil {
		t.Fatal(err)
	}
	for file, want := range map[string]string{
		"man/chronik-server.1":              "CHRONIK_<NAME>",
		"man/chronik-server-health.1":       "[livez|readyz|",
		"man/chronik-server-topic-create.1": "Chronik 1.2.3",
		"man/chronik-server-node-list.1":    "\n  active ",
		"completions/_chronik-server":       "#compdef chronik-server",
	} {
		text, err := os.ReadFile(filepath.Join(dir, file))
		if err != nil || !strings.Contains(string(text), want) {
			t.Errorf("%s does not contain %q (%v):\n%s", file, want, err, text)
		}
	}
}
