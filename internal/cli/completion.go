package cli

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/chronik-stream/chronik/internal/config"
)

// files are the flags that name one, directories those that name a directory. All others have values that lie in no directory.
var (
	files       = map[string]bool{"config": true, "input": true, "from-file": true}
	directories = map[string]bool{"data-dir": true}
)

// isCompletionRequest reports whether a shell is asking for completions. Other command lines skip completeValues,
// which takes longer than building all commands.
func isCompletionRequest(args []string) bool {
	return len(args) > 0 && (args[0] == cobra.ShellCompRequestCmd || args[0] == cobra.ShellCompNoDescRequestCmd)
}

// completeValues adds completions to the flags of a command and its subcommands: the words of a choice, files for flags that name one,
// and nothing for others. Completions that a command has registered itself stay.
func completeValues(cmd *cobra.Command) {
	visit := func(f *pflag.Flag) {
		if _, has := cmd.GetFlagCompletionFunc(f.Name); has {
			return
		}
		complete := cobra.NoFileCompletions
		switch choices := strings.Split(f.Value.Type(), "|"); {
		case files[f.Name]:
			complete = func(*cobra.Command, []string, string) ([]cobra.Completion, cobra.ShellCompDirective) {
				return nil, cobra.ShellCompDirectiveDefault
			}
		case directories[f.Name]:
			complete = func(*cobra.Command, []string, string) ([]cobra.Completion, cobra.ShellCompDirective) {
				return nil, cobra.ShellCompDirectiveFilterDirs
			}
		case len(choices) > 1:
			complete = cobra.FixedCompletions(choices, cobra.ShellCompDirectiveNoFileComp)
		case f.Name == "option":
			complete = completeProperty(config.Properties())
		case f.Name == "topic-config":
			complete = completeProperty(config.KindTopic.Properties())
		}
		_ = cmd.RegisterFlagCompletionFunc(f.Name, complete)
	}
	cmd.PersistentFlags().VisitAll(visit)
	cmd.LocalNonPersistentFlags().VisitAll(visit)
	for _, sub := range cmd.Commands() {
		completeValues(sub)
	}
}

// completeProperty completes the name of a property, and after it the value.
func completeProperty(properties []*config.Property) cobra.CompletionFunc {
	return func(_ *cobra.Command, _ []string, prefix string) ([]cobra.Completion, cobra.ShellCompDirective) {
		var names []string
		if name, _, ok := strings.Cut(prefix, "="); ok {
			at := slices.IndexFunc(properties, func(p *config.Property) bool { return p.Name == name })
			if at >= 0 {
				for _, value := range properties[at].Choices() {
					names = append(names, name+"="+value)
				}
			}
			return names, cobra.ShellCompDirectiveNoFileComp
		}
		for _, p := range properties {
			if name := p.Name + "="; strings.HasPrefix(name, prefix) {
				names = append(names, name)
			}
		}
		return names, cobra.ShellCompDirectiveNoFileComp | cobra.ShellCompDirectiveNoSpace
	}
}
