package input

import (
	"context"
	"fmt"
	"slices"
	"strings"
)

const (
	maxSteps    = 4_000_000
	maxPath     = 10_000 // references make a schema deeper than its text
	maxMessages = 100
)

// Comparison is the state of one check whether a reader's schema can read a writer's data. It bounds the work, tracks the
// position, and collects the conflicts.
type Comparison struct {
	// Reader and Writer are what messages call the schemas: "new" and "old".
	Reader, Writer string
	// Tolerated are the kinds of conflicts that do not count.
	Tolerated []string

	ctx      context.Context
	steps    int
	err      error
	path     []string
	trials   int
	messages []string
}

// NewComparison starts a check that ends early if ctx does.
func NewComparison(ctx context.Context, reader, writer string) *Comparison {
	return &Comparison{Reader: reader, Writer: writer, ctx: ctx, err: ctx.Err()}
}

// Result returns the conflicts, or why the check is incomplete.
func (c *Comparison) Result() ([]string, error) {
	if c.err != nil {
		return nil, c.err
	}
	return c.messages, nil
}

// Spend accounts for work, and reports whether the check may continue.
func (c *Comparison) Spend(steps int) bool {
	const pollEvery = 4096
	before := c.steps
	c.steps += steps
	switch {
	case c.err != nil:
	case c.steps > maxSteps || len(c.path) > maxPath:
		c.err = Exceeded("the schemas are too complex to compare within %d steps and %d levels", maxSteps, maxPath)
	case before/pollEvery != c.steps/pollEvery:
		c.err = c.ctx.Err()
	}
	return c.err == nil
}

// Abort ends the check without a verdict.
func (c *Comparison) Abort(err error) {
	if c.err == nil {
		c.err = err
	}
}

// At runs a check at a position below the current one.
func (c *Comparison) At(segment string, check func() bool) bool {
	c.path = append(c.path, segment)
	ok := check()
	c.path = c.path[:len(c.path)-1]
	return ok
}

// Try runs a check without recording its conflicts, because an alternative may succeed.
func (c *Comparison) Try(check func() bool) bool {
	c.trials++
	ok := check()
	c.trials--
	return ok
}

// Recording reports whether Conflict has an effect. Callers can skip the work of describing a conflict otherwise.
func (c *Comparison) Recording() bool { return c.trials == 0 && len(c.messages) < maxMessages }

// Conflict records a conflict at the current position, and returns false unless it is tolerated. The kind is Confluent's
// error type. The problem completes the sentence "The new schema ...", and may call the other schema {writer}.
func (c *Comparison) Conflict(kind, problem, detail string) bool {
	if slices.Contains(c.Tolerated, kind) {
		return true
	}
	if !c.Recording() {
		return false
	}
	const maxText = 1000
	problem = strings.ReplaceAll(problem, "{writer}", "the "+c.Writer+" schema")
	message := fmt.Sprintf("{errorType:'%s', description:'The %s schema %s (path '/%.*s')'", kind, c.Reader, problem, maxText, c.position(maxText))
	if detail != "" {
		message += fmt.Sprintf(", additionalInfo:'%.*s'", maxText, detail)
	}
	c.messages = append(c.messages, message+"}")
	return false
}

// Explain repeats a check that has failed in a trial, and adds its first innermost conflict to the latest message. Confluent
// reports only that no alternative fits, and the list keeps Confluent's entries.
func (c *Comparison) Explain(check func()) {
	const separator = ", cause:"
	count := len(c.messages)
	if count == 0 || !c.Recording() {
		return
	}
	check()
	if len(c.messages) == count {
		return
	}
	cause := c.messages[count]
	if _, inner, ok := strings.Cut(cause, separator); ok {
		cause = strings.TrimSuffix(inner, "}")
	}
	c.messages = c.messages[:count]
	c.messages[count-1] = strings.TrimSuffix(c.messages[count-1], "}") + separator + cause + "}"
}

// position joins the path, and stops after a length.
func (c *Comparison) position(length int) string {
	n := 0
	for ; n < len(c.path) && length > 0; n++ {
		length -= len(c.path[n]) + 1
	}
	return strings.Join(c.path[:n], "/")
}
