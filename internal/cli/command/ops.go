package command

import (
	"time"

	"github.com/chronik-stream/chronik/internal/ops"
)

// Shorthands for the parts of package ops that most commands use.

// Plural is [ops.Plural].
func Plural[N int | int32 | int64](n N, noun string) string { return ops.Plural(n, noun) }

// NonNil is [ops.NonNil].
func NonNil[T any](list []T) []T { return ops.NonNil(list) }

// IDs is [ops.IDs].
func IDs(list []int32) string { return ops.IDs(list) }

// FormatBytes is [ops.FormatBytes].
func FormatBytes(n int64) string { return ops.FormatBytes(n) }

// Cause is [ops.Cause].
func Cause(err error) error { return ops.Cause(err) }

// KafkaError is [ops.KafkaError].
func KafkaError(code int16, message *string) error { return ops.KafkaError(code, message) }

// KafkaErrorText is [ops.ErrorText].
func KafkaErrorText(err error, message string) string { return ops.ErrorText(err, message) }

// Unserved is [ops.Unserved].
func Unserved(err error) bool { return ops.Unserved(err) }

// ParseTime is [ops.ParseTime].
func ParseTime(flag, text string, now time.Time) (int64, error) {
	return ops.ParseTime(flag, text, now)
}
