package cli

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/cli/kafkatools"
)

var update = flag.Bool("update", false, "write docs/reference/cli.md anew")

const referencePath = "../../docs/reference/cli.md"

func TestReferenceIsUpToDate(t *testing.T) {
	var b bytes.Buffer
	if err := WriteReference(&b); err != nil {
		t.Fatal(err)
	}
	if *update {
		if err := os.WriteFile(referencePath, b.Bytes(), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	have, err := os.ReadFile(referencePath)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(string(have), b.String()); diff != "" {
		t.Errorf("docs/reference/cli.md is out of date: go generate ./internal/cli\n%s", diff)
	}
}

// validCommand tells what of a command line does not exist: the command, or a flag. Lines of other programs are right.
func validCommand(line string) error {
	words := strings.Fields(strings.Split(line, " > ")[0])
	if len(words) == 0 || words[0] != "chronik-server" {
		return nil
	}
	found, rest, err := (&Program{}).root().Find(words[1:])
	if err != nil {
		return err
	}
	if err := found.ParseFlags(rest); err != nil {
		return err
	}
	if args := found.Flags().Args(); found.HasSubCommands() && len(args) > 0 {
		return fmt.Errorf("%s has no command %s", found.CommandPath(), args[0])
	}
	return nil
}

// manual returns the text of the pages that are written by hand, by path. Continued shell lines are joined.
func manual(t *testing.T) map[string]string {
	t.Helper()
	pages := map[string]string{}
	for _, pattern := range []string{"*.md", "deploy/*.md", "docs/*.md", "docs/*/*.md", "docs/*/*/*.md"} {
		files, err := filepath.Glob("../../" + pattern)
		if err != nil {
			t.Fatal(err)
		}
		for _, file := range files {
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			pages[filepath.ToSlash(file)] = strings.ReplaceAll(string(text), "\\\n", "")
		}
	}
	delete(pages, referencePath)
	return pages
}

var (
	codeBlock = regexp.MustCompile("(?ms)^ *```.*?^ *```$")
	longFlag  = regexp.MustCompile(`--([a-z][a-z0-9-]*)`)
	codeSpan  = regexp.MustCompile("`([^`]+)`")
	// invocation matches a command up to the end of its line, or up to a shell operator or comment.
	invocation = regexp.MustCompile(`(?m)(?:^|[ (]|bin/)(chronik-server [a-z-][^\n;&|#)]*)`)
)

// codeSpans returns the inline code of a page, each span on one line.
func codeSpans(page string) (spans []string) {
	for _, m := range codeSpan.FindAllStringSubmatch(codeBlock.ReplaceAllString(page, ""), -1) {
		spans = append(spans, strings.Join(strings.Fields(m[1]), " "))
	}
	return spans
}

// commandsOf returns the commands that a page names. Its prose may omit the program, as in `cluster status`.
func commandsOf(page string, root *cobra.Command) (commands []string) {
	code := codeBlock.FindAllString(page, -1)
	for _, span := range codeSpans(page) {
		first, _, hasMore := strings.Cut(span, " ")
		if hasMore && slices.ContainsFunc(root.Commands(), func(c *cobra.Command) bool { return c.Name() == first }) {
			span = "chronik-server " + span
		}
		code = append(code, span)
	}
	for _, m := range invocation.FindAllStringSubmatch(strings.Join(code, "\n"), -1) {
		commands = append(commands, m[1])
	}
	slices.Sort(commands)
	return slices.Compact(commands)
}

func TestManualNamesRealCommands(t *testing.T) {
	root, found := (&Program{}).root(), 0
	for file, page := range manual(t) {
		for _, line := range commandsOf(page, root) {
			found++
			var noValue *pflag.ValueRequiredError // prose names a flag without its value
			if err := validCommand(line); err != nil && !errors.As(err, &noValue) {
				t.Errorf("%s: %s: %v", file, line, err)
			}
		}
	}
	if found < 300 {
		t.Errorf("%d commands were found: are the documents read in the right way?", found)
	}
}

// otherFlags are the flags of other programs that the manual names without their program.
var otherFlags = map[string]string{
	"coordinator-epoch": "kafka-transactions.sh",
	"override":          "kafka-server-start.sh",
	"sync":              "kafka-console-producer.sh",
	"ulimit":            "docker run",
	"wait":              "helm",
}

func hasFlag(cmd *cobra.Command, name string) bool {
	return cmd.Flag(name) != nil || slices.ContainsFunc(cmd.Commands(), func(sub *cobra.Command) bool { return hasFlag(sub, name) })
}

// A flag that a page names without its command belongs to some command, or to a stand-in for one of Kafka's tools.
func TestManualNamesRealFlags(t *testing.T) {
	program, found := &Program{}, 0
	root := program.root()
	root.InitDefaultHelpFlag()
	for _, tool := range []string{"kafka-acls", "kafka-configs", "kafka-consumer-groups", "kafka-storage", "kafka-topics"} {
		root.AddCommand(kafkatools.Command(&command.Globals{Env: &program.Env}, tool))
	}
	for file, page := range manual(t) {
		for _, span := range codeSpans(page) {
			if !strings.HasPrefix(span, "--") {
				continue
			}
			for _, m := range longFlag.FindAllStringSubmatch(span, -1) {
				found++
				if name := m[1]; !hasFlag(root, name) && otherFlags[name] == "" {
					t.Errorf("%s names --%s, which no command has", file, name)
				}
			}
		}
	}
	if found < 50 {
		t.Errorf("%d flags were found: are the documents read in the right way?", found)
	}
}

// Every command says what it does, and what its examples show are commands and flags that exist.
func TestExamplesAreValid(t *testing.T) {
	root := (&Program{}).root()
	var visit func(cmd *cobra.Command)
	visit = func(cmd *cobra.Command) {
		if cmd.Short == "" || strings.HasSuffix(cmd.Short, ".") {
			t.Errorf("%s: short text %q", cmd.CommandPath(), cmd.Short)
		}
		for line := range strings.Lines(strings.ReplaceAll(cmd.Example, "\\\n", "")) {
			for part := range strings.SplitSeq(line, " | ") {
				if err := validCommand(part); err != nil {
					t.Errorf("%s: %v", part, err)
				}
			}
		}
		for _, sub := range cmd.Commands() {
			visit(sub)
		}
	}
	visit(root)
}
