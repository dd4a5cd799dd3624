package consumer

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"regexp/syntax"
	"slices"

	"github.com/chronik-stream/chronik/internal/coordinator/group/membership"
)

// ErrInvalidPattern rejects a subscription pattern.
var ErrInvalidPattern = errors.New("invalid subscription pattern")

// maxPattern bounds the length of a pattern in bytes, and its number of terms with all repetitions written out. The
// time to match a name is proportional to the latter.
const maxPattern = 8192

// CheckPattern returns an error if a pattern is not valid RE2 or is too large.
func CheckPattern(pattern string) error {
	if len(pattern) > maxPattern {
		return fmt.Errorf("%w: it has %d bytes, and the limit is %d", ErrInvalidPattern, len(pattern), maxPattern)
	}
	parsed, err := syntax.Parse(pattern, syntax.Perl)
	if err != nil {
		return fmt.Errorf("%w: use RE2 syntax: %w", ErrInvalidPattern, err)
	}
	if n := terms(parsed); n > maxPattern {
		return fmt.Errorf("%w: its repetitions expand to %d terms, and the limit is %d", ErrInvalidPattern, n, maxPattern)
	}
	return nil
}

func terms(re *syntax.Regexp) int {
	if re.Op == syntax.OpLiteral {
		return len(re.Rune)
	}
	n := 1
	for _, sub := range re.Sub {
		n += terms(sub)
	}
	if re.Op == syntax.OpRepeat {
		n *= max(re.Min, re.Max, 1)
	}
	return n
}

// match returns the sorted topics whose whole name matches a pattern.
func match(ctx context.Context, pattern string, cluster membership.Cluster) []string {
	re, err := regexp.Compile(pattern)
	if err != nil {
		return nil // only a record of another coordinator can have such a pattern
	}
	re.Longest() // anchors cannot be added as text: an open \Q would quote them
	var names []string
	for t := range cluster.Topics() {
		if ctx.Err() != nil {
			return nil
		}
		if re.FindString(t.Name) == t.Name {
			names = append(names, t.Name)
		}
	}
	slices.Sort(names)
	return names
}
