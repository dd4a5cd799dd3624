package object

import (
	"fmt"
	"strings"
)

// Loss is a half-open range of offsets that cannot be read, because an object is missing or corrupt.
type Loss struct {
	Start, End int64
	// Err names the object.
	Err error
}

func (l Loss) Error() string { return l.Err.Error() }

// Unwrap returns the cause.
func (l Loss) Unwrap() error { return l.Err }

// Losses is the error of a log with lost ranges.
type Losses []Loss

// maxNamedCauses bounds the text of Losses, which appears in status reports.
const maxNamedCauses = 20

func (list Losses) Error() string {
	var causes []string
	seen := map[string]bool{}
	for _, l := range list {
		cause := l.Error()
		if !seen[cause] && len(causes) < maxNamedCauses {
			causes = append(causes, cause)
		}
		seen[cause] = true
	}
	if more := len(seen) - len(causes); more > 0 {
		causes = append(causes, fmt.Sprintf("and %d more, which 'chronik-server backup verify' lists", more))
	}
	return strings.Join(causes, "; ")
}

// Unwrap returns each loss.
func (list Losses) Unwrap() []error {
	errs := make([]error, len(list))
	for i, l := range list {
		errs[i] = l
	}
	return errs
}
