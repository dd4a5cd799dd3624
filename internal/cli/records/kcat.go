package records

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/chronik-stream/chronik/internal/cli/command"
)

// kcatHelp lists the flags of kcat that consume accepts, for its help.
const kcatHelp = "As in kcat, -o sets the offset (including s@TIME and e@TIME) and -c the count. -e and -q are accepted and have no effect.\n\n"

// nullVar adds -Z. As in kcat it may have no argument; -Z=text gives another text for null.
func nullVar(flags *pflag.FlagSet, value *string, alone, usage string) {
	command.TextVar(flags, value, "null", "Z", "text", usage)
	flags.Lookup("null").NoOptDefVal = alone
}

// noText stands for an empty text after -Z: pflag takes an empty NoOptDefVal for none.
const noText = "(empty)"

// kcatVars adds flags of kcat to consume that mean the same here, or that consume always does. The help does not list them.
func (s *consuming) kcatVars(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.BoolVarP(&s.exit, "exit-at-end", "e", false, "stop at the end (the default)")
	flags.BoolP("quiet", "q", false, "print only records (the default)")
	flags.Int64VarP(&s.number, "count", "c", 0, "alias of --number")
	for _, name := range []string{"exit-at-end", "quiet", "count"} {
		_ = flags.MarkHidden(name)
	}
}

// kcatOffset takes the values of -o for --offset or --until that are no key=value, and leaves the others, which are a node's.
func (s *consuming) kcatOffset(cmd *cobra.Command, options *[]string) error {
	defer func() {
		*options = slices.DeleteFunc(*options, func(text string) bool { return !strings.Contains(text, "=") })
	}()
	given := map[string]bool{"offset": cmd.Flags().Changed("offset"), "until": cmd.Flags().Changed("until")}
	for _, text := range *options {
		if strings.Contains(text, "=") {
			continue
		}
		flag, value, where := "offset", &s.offset, text
		if at, ok := strings.CutPrefix(text, "s@"); ok {
			where = "@" + at
		} else if at, ok := strings.CutPrefix(text, "e@"); ok {
			flag, value, where = "until", &s.until, "@"+at
		}
		if given[flag] {
			return command.Usagef("-o %s: conflicts with --%s", text, flag)
		}
		given[flag], *value = true, where
	}
	return nil
}

// kcatCounterparts has the counterparts of kcat's flags that do not exist here.
var kcatCounterparts = map[string]string{
	"C": "use 'chronik-server consume TOPIC'",
	"F": "use --command-config FILE",
	"G": "use 'chronik-server consume TOPIC -g GROUP --follow'",
	"J": "use --format json",
	"L": "use 'chronik-server topic describe' or 'chronik-server cluster status'",
	"P": "use 'chronik-server produce TOPIC'",
	"Q": "use 'chronik-server topic offsets TOPIC --at TIME'",
	"l": "use -i FILE",
	"m": "use --timeout 10s",
	"s": "use -f '%s{hex}', or --encoding",
	"t": "pass the topic as the first argument",
	"u": "omit it: output is unbuffered",
}

// KcatCounterpart returns the counterpart of a flag that a command does not have, "" if it is not one of kcat's.
func KcatCounterpart(cmd *cobra.Command, shorthand string) string {
	switch command.Path(cmd) {
	case "", "consume", "produce":
		return kcatCounterparts[shorthand]
	}
	return ""
}
