package rig

import (
	"flag"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

func quietReport(target string) *Report {
	r := NewReport(target)
	r.out = io.Discard
	return r
}

func TestReportReplacesItsWholeSection(t *testing.T) {
	const before, after = "intro\n<!-- make x: begin -->\n", "<!-- make x: end -->\noutro\n"
	page := filepath.Join(t.TempDir(), "page.md")
	if err := os.WriteFile(page, []byte(before+"| earlier run |\n"+after), 0o644); err != nil {
		t.Fatal(err)
	}
	r := quietReport("x")
	r.Measure("Startup", "5 ms")
	r.Limit("Memory", "41 MiB", "<= 40 MiB", false)
	r.Caption("Median / worst:")
	r.Row([]string{"Fault", "Pause"}, "kill -9", "1 / 2")
	if err := r.Finish(page); err == nil {
		t.Error("a run that missed a limit passed")
	}
	const tables = `
| Measurement | Result | Limit |
|---|---|---|
| Startup | 5 ms |  |
| Memory | 41 MiB **missed** | <= 40 MiB |

Median / worst:

| Fault | Pause |
|---|---|
| kill -9 | 1 / 2 |
`
	want := regexp.MustCompile("^" + before + "`make x`.* cores, .*\n" + regexp.QuoteMeta(tables+after) + "$")
	if got, err := os.ReadFile(page); err != nil || !want.Match(got) {
		t.Errorf("the page is (%v):\n%s", err, got)
	}
	if err := quietReport("other").Finish(page); err == nil {
		t.Error("a page without the target's markers was accepted")
	}
}

func TestMeasurementsDoNotFailARun(t *testing.T) {
	r := quietReport("x")
	r.Measure("Startup", "1 h")
	r.Limit("Ratio", "1.0", "<= 2", true)
	if err := r.Finish(""); err != nil {
		t.Error(err)
	}
}

func TestReportNamesTheFlagsOfItsRun(t *testing.T) {
	flags := flag.NewFlagSet("", flag.ContinueOnError)
	flags.String("bin", "", "")
	flags.Int("repeats", 1, "")
	flags.Int("rounds", 1, "")
	if err := flags.Parse([]string{"-bin", "/home/chronik-server", "-repeats", "5"}); err != nil {
		t.Fatal(err)
	}
	if got := quietReport("x").origin(flags); !strings.HasPrefix(got, "`make x` (`-repeats=5`), ") {
		t.Errorf("origin: %s", got)
	}
}
