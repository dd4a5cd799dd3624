package command

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// word is a flag's text, with a word of its own for it in the help.
type word struct {
	value *string
	what  string
}

func (w word) String() string {
	if w.value == nil {
		return ""
	}
	return *w.value
}

// Set implements pflag.Value.
func (w word) Set(s string) error {
	*w.value = s
	return nil
}

// Type implements pflag.Value. The help shows it after the flag.
func (w word) Type() string { return w.what }

// choice is a flag that takes one of a few words.
type choice struct {
	value   *string
	allowed []string
}

func (c choice) String() string {
	if c.value == nil {
		return ""
	}
	return *c.value
}

// Set implements pflag.Value.
func (c choice) Set(s string) error {
	at := slices.IndexFunc(c.allowed, func(a string) bool { return strings.EqualFold(a, s) })
	if at < 0 {
		return fmt.Errorf("must be one of %s", strings.Join(c.allowed, ", "))
	}
	*c.value = c.allowed[at]
	return nil
}

// Type implements pflag.Value.
func (c choice) Type() string { return strings.Join(c.allowed, "|") }

// TextVar adds a flag for a text. The help shows what as the name of its value.
func TextVar(flags *pflag.FlagSet, value *string, name, shorthand, what, usage string) {
	flags.VarP(word{value, what}, name, shorthand, usage)
}

// Filled refuses flags that are given without a value, as by a script whose variable is not set: they would count as left out.
func Filled(cmd *cobra.Command, names ...string) error {
	for _, name := range names {
		if f := cmd.Flags().Lookup(name); f != nil && f.Changed && f.Value.String() == "" {
			return Usagef("--%s is empty; specify a value or omit the flag", name)
		}
	}
	return nil
}

// ChoiceVar adds a flag that takes one of the allowed words; the first is the default.
func ChoiceVar(flags *pflag.FlagSet, value *string, name, shorthand, usage string, allowed ...string) {
	*value = allowed[0]
	flags.VarP(choice{value, allowed}, name, shorthand, usage)
}

// FormatVar adds --format, which every command has that shows something.
func FormatVar(flags *pflag.FlagSet, value *string) {
	ChoiceVar(flags, value, "format", "", "output format", formats...)
}
