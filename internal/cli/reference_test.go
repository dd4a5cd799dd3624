package cli

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/spf13/cobra"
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

var commandInText = regexp.MustCompile("(?m)`(chronik-server [^`\n]*)`|^ *(chronik-server .*)$")

// The commands that the manual names are there, with their flags. cli.md is made from them.
func TestManualNamesRealCommands(t *testing.T) {
	var files []string
	for _, pattern := range []string{"*.md", "deploy/*.md", "docs/*.md", "docs/*/*.md", "docs/*/*/*.md"} {
		matches, err := filepath.Glob("../../" + pattern)
		if err != nil {
			t.Fatal(err)
		}
		files = append(files, matches...)
	}
	found := 0
	for _, file := range files {
		if filepath.Base(file) == "cli.md" {
			continue
		}
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range commandInText.FindAllStringSubmatch(string(text), -1) {
			found++
			if err := validCommand(m[1] + m[2]); err != nil {
				t.Errorf("%s: %s: %v", file, m[0], err)
			}
		}
	}
	if found < 30 {
		t.Errorf("%d commands were found: are the documents read in the right way?", found)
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
