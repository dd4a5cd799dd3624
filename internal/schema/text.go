package schema

import (
	"bytes"
	"strings"

	"github.com/chronik-stream/chronik/internal/schema/input"
)

// SameText reports whether two schemas differ at most in white space, and in the order of JSON members. It does not
// require valid schemas.
func SameText(a, b string) bool {
	if a == b {
		return true
	}
	valueA, errA := input.ParseJSON([]byte(a))
	valueB, errB := input.ParseJSON([]byte(b))
	if errA == nil && errB == nil {
		return bytes.Equal(valueA.Append(nil, true), valueB.Append(nil, true))
	}
	return strings.Join(strings.Fields(a), " ") == strings.Join(strings.Fields(b), " ")
}
