package mutanttest

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func writeModule(t *testing.T) string {
	root := t.TempDir()
	for name, source := range map[string]string{
		"go.mod": "module m\n\ngo 1.26\n",
		"m.go": `package m

import "os"

func Double(n int) int { return 2 * n }

func Unused() bool { return false }

func Start() { _ = os.Args }
`,
		"m_test.go": `package m

import "testing"

func TestDouble(t *testing.T) {
	if Start(); Double(2) != 4 {
		t.Fail()
	}
}

func TestBroken(t *testing.T) { t.Fail() }
`,
	} {
		if err := os.WriteFile(filepath.Join(root, name), []byte(source), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	return root
}

func TestOnlyATestFailureCatchesAMutant(t *testing.T) {
	if testing.Short() {
		t.Skip("builds a test binary")
	}
	mutants := []Mutant{
		{Name: "wrong", Edits: []Edit{{"m.go", "return  2 * n", "if MUTATED { return n }; return 2 * n"}}},
		{Name: "unnoticed", Edits: []Edit{{"m.go", "return false", "return MUTATED"}}},
		{Name: "exits", Edits: []Edit{{"m.go", "_ = os.Args", "if MUTATED { os.Exit(3) }"}}},
	}
	r, err := NewRunner(writeModule(t), t.TempDir(), "", mutants)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ mutant, tests, want string }{
		{"wrong", "TestDouble", ""},
		{"unnoticed", "TestDouble", "passes with the bug"},
		{"exits", "TestDouble", "exited without a test failure"},
		{"wrong", "TestBroken", "fails without the mutant"},
		{"wrong", "TestDouble|TestMissing", "TestMissing did not run"},
	} {
		err := r.Check(Mutant{Name: c.mutant, Tests: map[string]string{".": c.tests}}, ".")
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("mutant %s with %s: got %v, want %q", c.mutant, c.tests, err, c.want)
		}
	}
}

func TestInvalidEditsNameTheirMutant(t *testing.T) {
	root := writeModule(t)
	valid := Mutant{Name: "valid", Edits: []Edit{{"m.go", "return false", "return MUTATED"}}}
	for want, e := range map[string]Edit{
		"found 0 matches":       {"m.go", "return 3 * n", "MUTATED"},
		"found 2 matches":       {"m.go", "return", "MUTATED"},
		"does not use MUTATED":  {"m.go", "2 * n", "n"},
		"gone.go":               {"gone.go", "2 * n", "MUTATED"},
		"replace the same text": {"m.go", "false", "MUTATED"},
	} {
		_, err := Apply(root, []Mutant{valid, {Name: "stale", Edits: []Edit{e}}})
		if err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), "stale") {
			t.Errorf("%+v: got %v, want an error with the mutant's name and %q", e, err, want)
		}
	}
}
