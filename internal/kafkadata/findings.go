package kafkadata

import (
	"fmt"
	"slices"
	"strings"
)

// Outcome is what an import does with a part of Kafka's data or configuration.
type Outcome string

// The outcomes.
const (
	Kept       Outcome = "kept"
	Translated Outcome = "translated"
	Dropped    Outcome = "dropped"
	Changed    Outcome = "changed" // a default differs from Kafka's
	Blocking   Outcome = "blocking"
)

// Finding is one result of a check. A Blocking one has a remedy.
type Finding struct {
	Outcome Outcome `json:"outcome"`
	Subject string  `json:"subject"`
	Detail  string  `json:"detail"`
	Remedy  string  `json:"remedy,omitempty"`
}

// Findings is the result of a check.
type Findings []Finding

func (f *Findings) note(outcome Outcome, subject, format string, args ...any) {
	*f = append(*f, Finding{Outcome: outcome, Subject: subject, Detail: fmt.Sprintf(format, args...)})
}

func (f *Findings) block(subject, detail, remedy string) {
	*f = append(*f, Finding{Outcome: Blocking, Subject: subject, Detail: detail, Remedy: remedy})
}

func (f Findings) blocks(subject string) bool {
	return slices.ContainsFunc(f, func(x Finding) bool { return x.Outcome == Blocking && x.Subject == subject })
}

// Err describes the first few blocking findings, or returns nil if there are none.
func (f Findings) Err() error {
	const shown = 5
	var reasons []string
	for _, x := range f {
		if x.Outcome == Blocking {
			reasons = append(reasons, fmt.Sprintf("%s: %s (%s)", x.Subject, x.Detail, x.Remedy))
		}
	}
	if len(reasons) == 0 {
		return nil
	}
	if more := len(reasons) - shown; more > 0 {
		reasons = append(reasons[:shown], fmt.Sprintf("'chronik-server kafka check' lists %d more", more))
	}
	return fmt.Errorf("cannot import Kafka's data: %s", strings.Join(reasons, "; "))
}
