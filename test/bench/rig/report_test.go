package rig

import (
	"flag"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const (
	pageStart = "intro\n<!-- bench x: begin -->\n"
	pageEnd   = "<!-- bench x: end -->\noutro\n"
	recorded  = "`make bench NAME=x` (`-only=a b -records=9 -rounds=5`), Chronik 1.0.0, 2026-12-28: 2 cores, Linux 7.\n" + `
| Measurement | Result |
|---|---|
| CPU | 0.50 (1.00 / 2.00 s) |
| Memory | 40.0 MiB |

| Nodes | Workload | p99 ms |
|---|---|---|
| 1 | Fetch | 1.5 / 6 |
| 3 | Fetch | 3 / 6 |
`
)

// sameRun is comparable with the recorded one.
var sameRun = Origin{name: "x", flags: []string{"-records=9"}, cores: 2}

func newReport(t *testing.T, origin Origin) *Report {
	t.Helper()
	path := filepath.Join(t.TempDir(), "page.md")
	err := os.WriteFile(path, []byte(pageStart+recorded+pageEnd), 0o644)
	if err != nil {
		t.Fatal(err)
	}
	r, err := NewReport(origin, path, io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func pageOf(t *testing.T, r *Report) string {
	t.Helper()
	text, err := os.ReadFile(r.page)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// steady returns a ratio that is the same in three rounds.
func steady(value float64) Ratio {
	return Ratio{Of: []float64{value, value, value}, To: []float64{1, 1, 1}, Unit: "s"}
}

func TestVerdictOfARun(t *testing.T) {
	write, accept := Policy{Write: true}, Policy{Write: true, Accept: true}
	slow := func(r *Report) { r.Ratio("CPU", steady(0.8)) }
	lossy := func(r *Report) {
		r.Measure("Startup", "1 s")
		r.Verify(false, "lost %d records", 3)
	}
	for _, c := range []struct {
		name    string
		origin  Origin
		policy  Policy
		measure func(*Report)
		failure string
		written bool
	}{
		{"a time", sameRun, write, func(r *Report) { r.Measure("CPU", "100 h") }, "", true},
		{"noise", sameRun, write, func(r *Report) { r.Ratio("CPU", steady(0.7)) }, "", true},
		{"without -write", sameRun, Policy{}, func(r *Report) { r.Ratio("CPU", steady(0.5)) }, "", false},
		{"a worse ratio", sameRun, write, slow, "regression: CPU", false},
		{"an accepted regression", sameRun, accept, slow, "", true},
		{"other cores", Origin{name: "x", flags: sameRun.flags, cores: 8}, write, slow, "", true},
		{"another workload", Origin{name: "x", cores: 2}, write, slow, "", true},
		{"a new row", sameRun, write, func(r *Report) { r.Ratio("Disk", steady(9)) }, "", true},
		{"more memory", sameRun, write, func(r *Report) { r.Amount("Memory", "81 MiB", 81) }, "regression: Memory", false},
		{"close to the baseline", sameRun, Policy{}, func(r *Report) { r.AgainstBaseline("CPU", steady(1.1)) }, "", false},
		{"behind the baseline", sameRun, Policy{}, func(r *Report) { r.AgainstBaseline("CPU", steady(1.2)) }, "regression: CPU", false},
		{"a wrong result", sameRun, write, lossy, "lost 3 records", false},
		{"a wrong result with -accept", sameRun, accept, lossy, "lost 3 records", false},
		{"no results", sameRun, write, func(*Report) {}, "", false},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := newReport(t, c.origin)
			c.measure(r)
			err := r.Finish(c.policy)
			if (err == nil) != (c.failure == "") || err != nil && !strings.Contains(err.Error(), c.failure) {
				t.Errorf("got the error %v, want %q", err, c.failure)
			}
			written := pageOf(t, r) != pageStart+recorded+pageEnd
			if written != c.written {
				t.Errorf("the page was written: %t, want %t", written, c.written)
			}
		})
	}
}

func TestRecordedFigures(t *testing.T) {
	r := newReport(t, sameRun)
	got := []float64{
		r.Recorded("Result", "CPU"), r.Recorded("Result", "Memory"), r.Recorded("p99 ms", "1", "Fetch"),
		r.Recorded("p99 ms", "3", "Fetch"), r.Recorded("p99 ms", "CPU"), r.Recorded("Result", "Disk"),
	}
	want := []float64{0.5, 40, 0.25, 0.5, 0, 0}
	if !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestReportReplacesItsSectionAndBecomesTheReference(t *testing.T) {
	r := newReport(t, sameRun)
	r.Ratio("Disk", steady(0.05))
	r.Caption("Median / worst:")
	r.Row([]string{"Fault", "Pause"}, "kill -9", "1 / 2")
	err := r.Finish(Policy{Write: true})
	if err != nil {
		t.Fatal(err)
	}
	const tables = `
| Measurement | Result |
|---|---|
| Disk | 0.050 (0.050 / 1.00 s) |

Median / worst:

| Fault | Pause |
|---|---|
| kill -9 | 1 / 2 |
`
	want := regexp.MustCompile("^" + pageStart + "`make bench NAME=x` \\(`-records=9`\\), .* 2 cores, .*\n" + regexp.QuoteMeta(tables+pageEnd) + "$")
	if !want.MatchString(pageOf(t, r)) {
		t.Errorf("the page is:\n%s", pageOf(t, r))
	}
	next, err := NewReport(sameRun, r.page, io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	if next.Recorded("Result", "Disk") != 0.05 {
		t.Error("the next run does not find the recorded ratio")
	}
	_, err = NewReport(Origin{name: "other"}, r.page, io.Discard)
	if err == nil {
		t.Error("a page without the benchmark's markers was accepted")
	}
}

func TestOriginNamesTheFlagsOfItsRun(t *testing.T) {
	flags := flag.NewFlagSet("", flag.ContinueOnError)
	flags.String("bin", "", "")
	flags.Int("repeats", 1, "")
	flags.Int("rounds", 1, "")
	err := flags.Parse([]string{"-bin", "/home/chronik-server", "-repeats", "5"})
	if err != nil {
		t.Fatal(err)
	}
	got := Origin{name: "x", flags: setFlags(flags)}.String()
	if !strings.HasPrefix(got, "`make bench NAME=x` (`-repeats=5`), ") {
		t.Errorf("origin: %s", got)
	}
}
