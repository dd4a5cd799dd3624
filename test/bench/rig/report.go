package rig

import (
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
	"time"
)

// Report collects the results of one run as Markdown tables, and prints them as they arrive.
//
// A run fails on a wrong result or a regression. Only ratios within the run, counts and memory can regress.
// A time depends too much on the machine.
type Report struct {
	origin   Origin
	page     string
	recorded string // the section of the page, if its run is comparable
	out      io.Writer
	body     strings.Builder
	columns  []string // of the open table

	compared, unreferenced int
	wrong, regressions     []error
}

const resultColumn = "Result"

// NewReport starts a report that prints to out. The page has the recorded results, and may be empty.
func NewReport(origin Origin, page string, out io.Writer) (*Report, error) {
	r := &Report{origin: origin, page: page, out: out}
	if page == "" {
		return r, nil
	}
	p, err := readPage(page, origin.name)
	if err != nil {
		return nil, err
	}
	if origin.comparable(p.section) {
		r.recorded = p.section
	}
	return r, nil
}

// Measure adds a result that cannot fail the run.
func (r *Report) Measure(what, result string) {
	r.Row([]string{"Measurement", resultColumn}, what, result)
}

// Times adds the median and the worst of repeated durations.
func (r *Report) Times(what string, times []time.Duration) {
	r.Measure(what, fmt.Sprintf("%d ms (worst %d ms)", Median(times).Milliseconds(), slices.Max(times).Milliseconds()))
}

// Amount adds a count or a size, and compares it with the recorded one. The result starts with a number in the
// unit of the rounds.
func (r *Report) Amount(what, result string, rounds ...float64) {
	r.Measure(what, result)
	r.compare(what, rounds, r.Recorded(resultColumn, what), LowerIsBetter, recordedTolerance)
}

// Ratio adds a ratio, and compares it with the recorded one.
func (r *Report) Ratio(what string, ratio Ratio) {
	r.Measure(what, ratio.String())
	r.Compare(what, ratio, r.Recorded(resultColumn, what))
}

// AgainstBaseline adds the ratio of the measured binary to the baseline, and compares it with 1.
func (r *Report) AgainstBaseline(what string, ratio Ratio) {
	what += ", relative to the baseline"
	r.Measure(what, ratio.String())
	r.compare(what, ratio.rounds(), 1, ratio.Direction, baselineTolerance)
}

// Recorded returns the recorded figure in a column of the row that starts with the key's cells. It returns 0 if
// there is none, or if the recorded run is not comparable.
func (r *Report) Recorded(column string, key ...string) float64 {
	return lookUp(r.recorded, column, key)
}

// Compare compares a ratio with the recorded one, without adding a row.
func (r *Report) Compare(what string, ratio Ratio, recorded float64) {
	r.compare(what, ratio.rounds(), recorded, ratio.Direction, recordedTolerance)
}

func (r *Report) compare(what string, rounds []float64, reference float64, direction Direction, tolerance float64) {
	if reference == 0 || math.IsNaN(reference) || math.IsInf(reference, 0) {
		r.unreferenced++
		return
	}
	r.compared++
	if regressed(rounds, reference, direction, tolerance) {
		r.regressions = append(r.regressions, fmt.Errorf("regression: %s: %.3g in the rounds, against %.3g", what, rounds, reference))
	}
}

// Verify records a wrong result unless ok is true. The run continues, and fails at its end.
func (r *Report) Verify(ok bool, format string, args ...any) {
	if !ok {
		r.wrong = append(r.wrong, fmt.Errorf("wrong result: "+format, args...))
	}
}

// Row adds a row. It starts a new table if the previous row had other columns.
func (r *Report) Row(columns []string, cells ...string) {
	if !slices.Equal(columns, r.columns) {
		r.columns = columns
		r.printf("\n| %s |\n%s|\n", strings.Join(columns, " | "), strings.Repeat("|---", len(columns)))
	}
	r.printf("| %s |\n", strings.Join(cells, " | "))
}

// Caption adds a paragraph that introduces the next table.
func (r *Report) Caption(text string) {
	r.columns = nil
	r.printf("\n%s\n", text)
}

func (r *Report) printf(format string, args ...any) {
	fmt.Fprintf(io.MultiWriter(r.out, &r.body), format, args...)
}

// Policy tells Finish what to do with a report.
type Policy struct {
	Write  bool // replace the recorded results
	Accept bool // print regressions without failing
}

// Finish returns the wrong results and the regressions. A run that fails is never recorded, because it would
// become the reference of the next one.
func (r *Report) Finish(policy Policy) error {
	if r.body.Len() == 0 {
		return errors.Join(r.wrong...)
	}
	origin := r.origin.String()
	fmt.Fprintf(r.out, "\n%s\nFigures checked for regressions: %d. Without a comparable recorded result: %d.\n",
		origin, r.compared, r.unreferenced)
	failures := r.wrong
	switch {
	case len(r.regressions) == 0:
	case policy.Accept:
		fmt.Fprintln(r.out, errors.Join(r.regressions...))
	default:
		failures = slices.Concat(failures, r.regressions, []error{errors.New("if the regression is intended, repeat the run with -accept")})
	}
	if len(failures) > 0 || !policy.Write || r.page == "" {
		return errors.Join(failures...)
	}
	return replaceSection(r.page, r.origin.name, origin+r.body.String())
}
