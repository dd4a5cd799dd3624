package rig

import (
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Report collects the results of one run as Markdown tables, and prints them as they arrive.
//
// Only results that carry over to another machine have limits: ratios within the run, counts and memory. A time is
// reported with Measure and never fails a run.
type Report struct {
	target     string // of make
	loadBefore string
	out        io.Writer
	body       strings.Builder
	columns    []string // of the open table
	missed     int
}

// NewReport starts the report of a make target.
func NewReport(target string) *Report {
	return &Report{target: target, loadBefore: LoadAverage(), out: os.Stdout}
}

// Measure adds a result that has no limit.
func (r *Report) Measure(what, result string) { r.Limit(what, result, "", true) }

// Limit adds a result with its limit. The run fails unless ok is true.
func (r *Report) Limit(what, result, limit string, ok bool) {
	r.Row([]string{"Measurement", "Result", "Limit"}, what, r.Check(result, ok), limit)
}

// Check returns the cell of a result. Unless ok is true, it marks the cell and the run fails.
func (r *Report) Check(cell string, ok bool) string {
	if ok {
		return cell
	}
	r.missed++
	return cell + " **missed**"
}

// Row adds a row. It starts a new table if the previous row had other columns.
func (r *Report) Row(columns []string, cells ...string) {
	if !slices.Equal(columns, r.columns) {
		r.columns = columns
		r.printf("\n| %s |\n%s|\n", strings.Join(columns, " | "), strings.Repeat("|---", len(columns)))
	}
	r.printf("| %s |\n", strings.Join(cells, " | "))
}

// Significant formats a number with at least three digits.
func Significant(v float64) string {
	digits := 0
	for w := v; w < 100 && digits < 3; w *= 10 {
		digits++
	}
	return strconv.FormatFloat(v, 'f', digits, 64)
}

// Caption adds a paragraph that introduces the next table.
func (r *Report) Caption(text string) {
	r.columns = nil
	r.printf("\n%s\n", text)
}

func (r *Report) printf(format string, args ...any) {
	fmt.Fprintf(io.MultiWriter(r.out, &r.body), format, args...)
}

// Finish replaces the target's section of page with the report, unless page is empty. It returns an error if a
// result missed its limit.
func (r *Report) Finish(page string) error {
	origin := r.origin(flag.CommandLine)
	fmt.Fprintf(r.out, "\n%s", origin)
	if page != "" {
		if err := replaceSection(page, r.target, origin+r.body.String()); err != nil {
			return err
		}
	}
	if r.missed > 0 {
		return fmt.Errorf("%d results missed their limits", r.missed)
	}
	return nil
}

// origin names the command, the version, the date and the machine of the run.
func (r *Report) origin(flags *flag.FlagSet) string {
	command := "`make " + r.target + "`"
	var set []string
	flags.Visit(func(f *flag.Flag) {
		if !slices.Contains([]string{"bin", "baseline", "write", "logs"}, f.Name) { // local paths
			set = append(set, fmt.Sprintf("-%s=%s", f.Name, f.Value))
		}
	})
	if len(set) > 0 {
		command += " (`" + strings.Join(set, " ") + "`)"
	}
	kernel, _ := os.ReadFile("/proc/sys/kernel/osrelease")
	return fmt.Sprintf("%s, Chronik %s, %s: %d cores, Linux %s, %s, %s; load average %s before and %s after.\n", command, measuredVersion(flags),
		time.Now().UTC().Format(time.DateOnly), runtime.NumCPU(), strings.TrimSpace(string(kernel)), runtime.GOARCH,
		runtime.Version(), r.loadBefore, LoadAverage())
}

// measuredVersion returns the version of the binary that the flag -bin names.
func measuredVersion(flags *flag.FlagSet) string {
	if bin := flags.Lookup("bin"); bin != nil {
		var v struct{ Version string }
		if out, err := exec.Command(bin.Value.String(), "version", "--format", "json").Output(); err == nil && json.Unmarshal(out, &v) == nil {
			return v.Version
		}
	}
	return "(unknown version)"
}

// replaceSection replaces everything between the markers of a target, so that a section never mixes two runs.
func replaceSection(page, target, section string) error {
	begin, end := fmt.Sprintf("<!-- make %s: begin -->\n", target), fmt.Sprintf("<!-- make %s: end -->\n", target)
	text, err := os.ReadFile(page)
	if err != nil {
		return err
	}
	before, rest, ok := strings.Cut(string(text), begin)
	_, after, ok2 := strings.Cut(rest, end)
	if !ok || !ok2 {
		return fmt.Errorf("%s lacks the markers %q and %q", page, strings.TrimSpace(begin), strings.TrimSpace(end))
	}
	return os.WriteFile(page, []byte(before+begin+section+end+after), 0o644)
}
