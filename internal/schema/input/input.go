// Package input holds what the schema formats share to process untrusted text: a JSON tree that keeps the order of
// members, the limits of nesting and work, and the state of a compatibility check.
package input

import (
	"errors"
	"fmt"
)

// Dependency is the text of a referenced schema, under the name of the reference.
type Dependency struct {
	Name string
	Text string
}

// ErrLimit matches the errors that Exceeded returns.
var ErrLimit = errors.New("limit exceeded")

// Exceeded returns an error that describes a limit.
func Exceeded(format string, args ...any) error { return limitError(fmt.Sprintf(format, args...)) }

type limitError string

func (e limitError) Error() string      { return string(e) }
func (limitError) Is(target error) bool { return target == ErrLimit }

// PayloadSteps returns the work that validating a payload of a size may take. A schema can demand any amount of work for
// few bytes: with values that occupy no space, or with alternatives that refer to each other.
func PayloadSteps(size int) int { return 4096 + 32*size }
