// Command mangen writes the man pages and shell completions of chronik-server for "make dist". It is a separate
// program so that the server does not link a Markdown converter.
package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/cobra/doc"
	"github.com/spf13/pflag"

	"github.com/chronik-stream/chronik/internal/cli"
)

func main() {
	if len(os.Args) != 3 {
		fmt.Fprintln(os.Stderr, "usage: mangen VERSION DIRECTORY")
		os.Exit(2)
	}
	if err := generate(os.Args[1], os.Args[2]); err != nil {
		fmt.Fprintln(os.Stderr, "mangen:", err)
		os.Exit(1)
	}
}

func generate(version, dir string) error {
	man, completions := filepath.Join(dir, "man"), filepath.Join(dir, "completions")
	if err := errors.Join(os.MkdirAll(man, 0o755), os.MkdirAll(completions, 0o755)); err != nil {
		return err
	}
	root := cli.Commands()
	escapeHelp(root)
	return errors.Join(
		doc.GenManTree(root, &doc.GenManHeader{Source: "Chronik " + version, Manual: "Chronik Manual"}, man),
		root.GenBashCompletionFileV2(filepath.Join(completions, "chronik-server.bash"), true),
		root.GenZshCompletionFile(filepath.Join(completions, "_chronik-server")),
		root.GenFishCompletionFile(filepath.Join(completions, "chronik-server.fish"), true),
		root.GenPowerShellCompletionFileWithDesc(filepath.Join(completions, "chronik-server.ps1")),
	)
}

var markup = regexp.MustCompile(`[\\*_<>\[\]|]`)

// escape converts plain text to Markdown. An indented paragraph is a table, and keeps its layout.
func escape(text string) string {
	paragraphs := strings.Split(text, "\n\n")
	for i, p := range paragraphs {
		if strings.HasPrefix(p, "  ") {
			paragraphs[i] = "```\n" + p + "\n```"
		} else {
			paragraphs[i] = markup.ReplaceAllString(p, `\$0`)
		}
	}
	return strings.Join(paragraphs, "\n\n")
}

// escapeHelp protects the plain help texts of a command tree. Cobra reads them as Markdown, and would drop the
// placeholder of CHRONIK_<NAME> as an HTML tag.
func escapeHelp(cmd *cobra.Command) {
	cmd.Use, cmd.Long = escape(cmd.Use), escape(cmd.Long)
	cmd.NonInheritedFlags().VisitAll(func(f *pflag.Flag) {
		_, usage := pflag.UnquoteUsage(f)
		f.Usage = escape(usage)
	})
	for _, sub := range cmd.Commands() {
		escapeHelp(sub)
	}
}
