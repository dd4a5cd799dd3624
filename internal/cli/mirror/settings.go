package mirror

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/mirrors"
	"github.com/chronik-stream/chronik/internal/mirror"
	"github.com/chronik-stream/chronik/internal/platform/text"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

const patternHelp = "A pattern is a regular expression that matches whole names, such as 'orders|billing\\..*'. Repeat a flag for\n" +
	"several patterns. An empty pattern, as in --groups '', selects nothing."

var settingsFlagNames = []string{"topics", "exclude-topics", "groups", "exclude-groups", "acls", "quotas", "max-rate"}

// settingsFlags select what a mirror copies.
type settingsFlags struct {
	cmd                                          *cobra.Command
	topics, excludeTopics, groups, excludeGroups []string
	acls, quotas                                 bool
	rate                                         string
}

func addSettingsFlags(cmd *cobra.Command) *settingsFlags {
	f, flags := &settingsFlags{cmd: cmd}, cmd.Flags()
	flags.StringArrayVar(&f.topics, "topics", nil, "copy the topics that match a `pattern`")
	flags.StringArrayVar(&f.excludeTopics, "exclude-topics", nil, "do not copy the topics that match a `pattern`")
	flags.StringArrayVar(&f.groups, "groups", nil, "copy the offsets of the groups that match a `pattern`")
	flags.StringArrayVar(&f.excludeGroups, "exclude-groups", nil, "do not copy the offsets of the groups that match a `pattern`")
	flags.BoolVar(&f.acls, "acls", false, "copy ACLs")
	flags.BoolVar(&f.quotas, "quotas", false, "copy client quotas")
	command.TextVar(flags, &f.rate, "max-rate", "", "size", "limit each broker to this many bytes per second, such as 50MiB; 0 for no limit")
	return f
}

func (f *settingsFlags) any() bool {
	return slices.ContainsFunc(settingsFlagNames, f.cmd.Flags().Changed)
}

// apply changes the settings whose flags are set.
func (f *settingsFlags) apply(m *clusterv1.Mirror) error {
	changed := f.cmd.Flags().Changed
	for _, list := range []struct {
		flag     string
		patterns []string
		into     *[]string
	}{
		{"topics", f.topics, &m.Topics},
		{"exclude-topics", f.excludeTopics, &m.ExcludeTopics},
		{"groups", f.groups, &m.Groups},
		{"exclude-groups", f.excludeGroups, &m.ExcludeGroups},
	} {
		for _, p := range list.patterns {
			if err := checkPattern(p); err != nil {
				return command.Usagef("--%s %q: %v", list.flag, p, err)
			}
		}
		if changed(list.flag) {
			*list.into = list.patterns
		}
	}
	if changed("acls") {
		m.Acls = f.acls
	}
	if changed("quotas") {
		m.Quotas = f.quotas
	}
	if changed("max-rate") {
		plain, _ := client.WithoutUnit("rate.bytes", strings.TrimSuffix(f.rate, "/s"))
		rate, err := strconv.ParseInt(plain, 10, 64)
		if err != nil || rate < 0 {
			return command.Usagef("--max-rate %q: expected a number of bytes, or a size such as 50MiB or 20MB", f.rate)
		}
		m.MaxBytesPerSecond = rate
	}
	if _, err := mirror.NewSelection(m); err != nil {
		return command.WithCode(command.ExitUsage, err)
	}
	return nil
}

// ignored returns the flags whose values a mirror does not have. A new mirror may have further exclusions.
func (f *settingsFlags) ignored(s mirrors.Settings, requested *clusterv1.Mirror) (flags []string) {
	lacks := func(have, want []string) bool {
		return slices.ContainsFunc(want, func(p string) bool { return !slices.Contains(have, p) })
	}
	differs := map[string]bool{
		"topics": !slices.Equal(s.Topics, f.topics), "exclude-topics": lacks(s.ExcludeTopics, f.excludeTopics),
		"groups": !slices.Equal(s.Groups, f.groups), "exclude-groups": lacks(s.ExcludeGroups, f.excludeGroups),
		"acls": s.ACLs != f.acls, "quotas": s.Quotas != f.quotas, "max-rate": s.MaxBytesPerSecond != requested.GetMaxBytesPerSecond(),
	}
	for _, name := range settingsFlagNames {
		if f.cmd.Flags().Changed(name) && differs[name] {
			flags = append(flags, "--"+name)
		}
	}
	return flags
}

// globStar matches a star that repeats a single character of a name.
var globStar = regexp.MustCompile(`((?:^|[^\\])[\w-])\*`)

// checkPattern rejects lists and globs. They are valid regular expressions, and would silently match the wrong names.
func checkPattern(p string) error {
	switch {
	case !utf8.ValidString(p):
		return errors.New("the pattern is not valid UTF-8")
	case strings.Contains(p, ",") && !strings.ContainsAny(p, "{["):
		return errors.New("separate alternatives with |, or repeat the flag; [,] matches a comma")
	case globStar.MatchString(p):
		return fmt.Errorf("a pattern is a regular expression, not a glob; use '%s', or {0,} to repeat a character", globStar.ReplaceAllString(p, "${1}.*"))
	}
	return nil
}

func settingsLines(t *command.Table, s mirrors.Settings) {
	t.Line("topics: %s", selection(s.Topics, s.ExcludeTopics))
	t.Line("groups: %s", selection(s.Groups, s.ExcludeGroups))
	copied := map[bool]string{true: "copied", false: "not copied"}
	rate := "none"
	if s.MaxBytesPerSecond > 0 {
		rate = text.FormatBytes(s.MaxBytesPerSecond) + "/s on each broker"
	}
	t.Line("ACLs: %s; quotas: %s; rate limit: %s", copied[s.ACLs], copied[s.Quotas], rate)
}

func selection(include, exclude []string) string {
	text := cmp.Or(strings.TrimSpace(strings.Join(include, " ")), "none")
	if excluded := strings.TrimSpace(strings.Join(exclude, " ")); excluded != "" {
		text += " except " + excluded
	}
	return text
}
