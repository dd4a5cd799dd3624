package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

const events = `
{"Action":"start","Package":"github.com/chronik-stream/chronik/a"}
{"Action":"pass","Package":"github.com/chronik-stream/chronik/a","Test":"TestPasses","Elapsed":9}
{"Action":"output","Package":"github.com/chronik-stream/chronik/a","Test":"TestClients/kcat","Output":"    a_test.go:3: no kcat\n"}
{"Action":"output","Package":"github.com/chronik-stream/chronik/a","Test":"TestClients/kcat","Output":"--- SKIP: TestClients/kcat\n"}
{"Action":"skip","Package":"github.com/chronik-stream/chronik/a","Test":"TestClients/kcat"}
{"Action":"pass","Package":"github.com/chronik-stream/chronik/a","Test":"TestClients"}
{"Action":"pass","Package":"github.com/chronik-stream/chronik/a","Elapsed":2}
{"Action":"skip","Package":"github.com/chronik-stream/chronik/without/tests"}
{"Action":"pass","Package":"github.com/chronik-stream/chronik/b","Elapsed":7}
`

func parse(t *testing.T, text string) []result {
	t.Helper()
	results, err := readEvents(strings.NewReader(text))
	if err != nil {
		t.Fatal(err)
	}
	return results
}

func TestPolicy(t *testing.T) {
	const skipped = "a TestClients/kcat skipped, but is required: a_test.go:3: no kcat"
	for name, c := range map[string]struct {
		policy policy
		want   string
	}{
		"a skip fails":             {policy{}, skipped},
		"optional subtest":         {policy{optional: []testID{{"a", "TestClients/kcat"}}}, "<nil>"},
		"optional parent":          {policy{optional: []testID{{"a", "TestClients"}}}, "<nil>"},
		"another package":          {policy{optional: []testID{{"b", "TestClients"}}}, skipped},
		"a prefix is no parent":    {policy{optional: []testID{{"a", "TestClient"}}}, skipped},
		"skips allowed":            {policy{allowSkips: true, required: []string{"TestPasses"}}, "<nil>"},
		"skip in a required test":  {policy{allowSkips: true, required: []string{"TestClients"}}, skipped},
		"required test is missing": {policy{allowSkips: true, required: []string{"TestGone"}}, "TestGone is required, but did not run or did not pass"},
	} {
		if got := fmt.Sprint(c.policy.check(parse(t, events))); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestARunWithoutTestsFails(t *testing.T) {
	err := policy{}.check(parse(t, `{"Action":"pass","Package":"a"}`))
	if !strings.Contains(fmt.Sprint(err), "no test passed") {
		t.Errorf("got %v", err)
	}
}

func TestSlowestListsPackages(t *testing.T) {
	var out strings.Builder
	printSlowest(&out, parse(t, events), 2)
	if want := "     7 s  b\n     2 s  a\n"; out.String() != want {
		t.Errorf("got %q, want %q", &out, want)
	}
}

func TestAnOptionalTestNeedsAReason(t *testing.T) {
	read := func(text string) ([]testID, error) {
		name := filepath.Join(t.TempDir(), "optional")
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return readOptional(name)
	}
	got, err := read("# comment\r\n\r\na  TestA  it records a file\r\n")
	if err != nil || !slices.Equal(got, []testID{{"a", "TestA"}}) {
		t.Errorf("got %v, %v", got, err)
	}
	if _, err := read("\na TestA\n"); !strings.Contains(fmt.Sprint(err), ":2: expected") {
		t.Errorf("got %v", err)
	}
}
