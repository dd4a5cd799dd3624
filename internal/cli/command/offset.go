package command

import (
	"errors"
	"time"

	"github.com/spf13/pflag"

	"github.com/chronik-stream/chronik/internal/client"
)

// span is a flag for how long ago something was.
type span struct{ value *time.Duration }

func (s span) String() string {
	if s.value == nil {
		return "0s"
	}
	return s.value.String()
}

// SpanVar adds a flag for how long ago something was.
func SpanVar(flags *pflag.FlagSet, value *time.Duration, name, usage string) {
	flags.Var(span{value}, name, usage)
}

// Set implements pflag.Value.
func (s span) Set(text string) error {
	d, err := client.ParseSpan(text)
	if err != nil {
		return errors.New("must be a duration, such as 1h30m, 7d or 2w")
	}
	*s.value = d
	return nil
}

// Type implements pflag.Value.
func (s span) Type() string { return "span" }

// PartitionsVar adds -p, which names some of a topic's partitions.
func PartitionsVar(flags *pflag.FlagSet, value *[]int32) {
	flags.Int32SliceVarP(value, "partitions", "p", nil, "only these partitions, as `n,...`")
	flags.Lookup("partitions").DefValue = ""
}
