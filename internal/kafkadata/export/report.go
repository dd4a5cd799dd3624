package export

import (
	"fmt"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/kafkadata"
)

// report collects findings. Findings that differ only in their subjects are grouped.
type report struct {
	order    kafkadata.Findings
	subjects map[kafkadata.Finding][]string
}

func (r *report) add(outcome kafkadata.Outcome, subject, detail, remedy string) {
	if r.subjects == nil {
		r.subjects = map[kafkadata.Finding][]string{}
	}
	f := kafkadata.Finding{Outcome: outcome, Detail: detail, Remedy: remedy}
	if r.subjects[f] == nil {
		r.order = append(r.order, f)
	}
	r.subjects[f] = append(r.subjects[f], subject)
}

func (r *report) block(subject, detail, remedy string) {
	r.add(kafkadata.Blocking, subject, detail, remedy)
}

// findings names every subject, because the operator may have to apply the remedy to each.
func (r *report) findings() (findings kafkadata.Findings) {
	const perRow = 5
	for _, f := range r.order {
		for subjects := range slices.Chunk(slices.Compact(r.subjects[f]), perRow) {
			f.Subject = strings.Join(subjects, ", ")
			findings = append(findings, f)
		}
	}
	return findings
}

// Blocked returns an error for the first blocking finding, or nil.
func Blocked(findings kafkadata.Findings) error {
	for _, f := range findings {
		if f.Outcome == kafkadata.Blocking {
			return fmt.Errorf("cannot export %s: %s; %s", f.Subject, f.Detail, f.Remedy)
		}
	}
	return nil
}
