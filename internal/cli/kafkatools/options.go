package kafkatools

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client/properties"
	"github.com/chronik-stream/chronik/internal/config"
)

// Normalize rewrites the spellings that only Kafka's option parser accepts: a single dash as in -topic, a unique prefix
// as in --replication, and an optional value as a separate argument.
func Normalize(cmd *cobra.Command, args []string) []string {
	cmd.InitDefaultHelpFlag()
	cmd.InitDefaultVersionFlag()
	normal := make([]string, 0, len(args))
	for i := 0; i < len(args); i++ {
		option, value, hasValue := strings.Cut(args[i], "=")
		f := findFlag(cmd.Flags(), option)
		if f == nil {
			normal = append(normal, args[i])
			continue
		}
		if !hasValue && i+1 < len(args) && f.NoOptDefVal != "true" && (f.NoOptDefVal == "" || !strings.HasPrefix(args[i+1], "-")) {
			i++
			value, hasValue = args[i], true
		}
		if option = "--" + f.Name; hasValue {
			option += "=" + value
		}
		normal = append(normal, option)
	}
	return normal
}

// findFlag returns the flag that an option names or abbreviates, or nil.
func findFlag(flags *pflag.FlagSet, option string) *pflag.Flag {
	name := strings.TrimLeft(option, "-")
	switch {
	case name == option || name == "":
		return nil
	case len(name) == 1:
		return flags.ShorthandLookup(name)
	case flags.Lookup(name) != nil:
		return flags.Lookup(name)
	}
	var matches []*pflag.Flag
	flags.VisitAll(func(f *pflag.Flag) {
		if strings.HasPrefix(f.Name, name) {
			matches = append(matches, f)
		}
	})
	if len(matches) != 1 {
		return nil
	}
	return matches[0]
}

// alias accepts other names for options, such as those of earlier Kafka versions.
func (t *tool) alias(current map[string]string) {
	t.cmd.SetGlobalNormalizationFunc(func(_ *pflag.FlagSet, name string) pflag.NormalizedName {
		return pflag.NormalizedName(cmp.Or(current[name], name))
	})
}

// given reports whether any of the options is on the command line. A switch that is set to false does not count.
func (t *tool) given(options ...string) bool {
	return slices.ContainsFunc(options, func(name string) bool {
		f := t.cmd.Flag(name)
		return f.Changed && (f.Value.Type() != "bool" || f.Value.String() == "true")
	})
}

// oneOf returns the only one of the options that is given.
func (t *tool) oneOf(options ...string) (string, error) {
	given := slices.DeleteFunc(slices.Clone(options), func(name string) bool { return !t.given(name) })
	if len(given) != 1 {
		return "", t.unsupported("exactly one of --" + strings.Join(options, ", --") + " is required")
	}
	return given[0], nil
}

// needs rejects an option that is given without any of the others.
func (t *tool) needs(option string, others ...string) error {
	if t.given(option) && !t.given(others...) {
		return command.Usagef("--%s needs --%s", option, strings.Join(others, " or --"))
	}
	return nil
}

// excludes rejects an option that is given with one of the others.
func (t *tool) excludes(option string, others ...string) error {
	if t.given(option) && t.given(others...) {
		return command.Usagef("--%s cannot be combined with --%s", option, strings.Join(others, " or --"))
	}
	return nil
}

// assign stores key=value arguments in the *string or *bool of each key.
func (t *tool) assign(pairs []string, fields map[string]any) error {
	for _, pair := range pairs {
		key, value, _ := strings.Cut(pair, "=")
		switch field := fields[key].(type) {
		case *string:
			*field = value
		case *bool:
			*field = strings.EqualFold(strings.TrimSpace(value), "true")
		default:
			return t.unsupported(fmt.Sprintf("the property %s is not one of %s", config.ShownName(key), strings.Join(slices.Sorted(maps.Keys(fields)), ", ")))
		}
	}
	return nil
}

// readClientProperties stores the properties of --command-config, and then pairs, in fields. Pairs that concern the
// connection go to the client. The rest tune the Java client.
func (t *tool) readClientProperties(pairs []string, fields map[string]*string) error {
	if t.given("command-config") {
		lines, err := properties.ReadFile("--command-config", t.cmd.Flag("command-config").Value.String())
		if err != nil {
			return err
		}
		for _, line := range lines {
			if field := fields[line.Name]; field != nil {
				*field = strings.TrimSpace(line.Value)
			}
		}
	}
	for _, pair := range pairs {
		switch key, value, _ := strings.Cut(pair, "="); {
		case fields[key] != nil:
			*fields[key] = value
		case properties.IsSecurity(key):
			if err := t.cmd.Flags().Set("client-option", pair); err != nil {
				return err
			}
		default:
			t.Warn("ignoring the client property " + config.ShownName(key))
		}
	}
	return nil
}

// checkChoice rejects a value that is not allowed.
func checkChoice(name, value string, allowed ...string) error {
	if !slices.Contains(allowed, value) {
		return command.Usagef("%s must be one of %s", name, strings.Join(allowed, ", "))
	}
	return nil
}
