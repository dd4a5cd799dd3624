package surface

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/client/properties"
	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/test/harness/proctest"
)

var (
	helpAliases = regexp.MustCompile(`\nAliases:\n +(.*)`)
	helpCommand = regexp.MustCompile(`(?m)^  ([a-z][a-z0-9-]*) +[A-Z]`)
	helpFlag    = regexp.MustCompile(`(?m)^  (?:(-\w), |    )(--[a-z0-9-]+)(?: (\S+))?`)
)

// addCommand adds the aliases, flags and subcommands that the help of a command lists, recursively.
func (s surface) addCommand(t *testing.T, bin string, path ...string) {
	out, err := exec.Command(bin, append(path, "--help")...).Output()
	if err != nil {
		t.Fatalf("%v --help: %v", path, err)
	}
	_, help, _ := strings.Cut(string(out), "\nUsage:\n")
	name := strings.Join(append([]string{"chronik-server"}, path...), " ")
	if m := helpAliases.FindStringSubmatch(help); m != nil {
		s.add("aliases of "+name, strings.Split(m[1], ", ")...)
	}
	for _, m := range helpFlag.FindAllStringSubmatch(help, -1) {
		short, long, value := m[1], m[2], m[3]
		switch {
		case strings.Contains(value, "|"):
			for choice := range strings.SplitSeq(value, "|") {
				s.add("flags of "+name, long+"="+choice)
			}
		case value != "":
			s.add("flags of "+name, long+"=")
		default:
			s.add("flags of "+name, long)
		}
		if short != "" {
			s.add("flags of "+name, short+"/"+long)
		}
	}
	for _, m := range helpCommand.FindAllStringSubmatch(help, -1) {
		s.add("commands of "+name, m[1])
		s.addCommand(t, bin, append(path[:len(path):len(path)], m[1])...)
	}
}

func (s surface) addProperties() {
	for name, kind := range map[string]config.Kind{
		"broker": config.KindBroker, "topic": config.KindTopic, "group": config.KindGroup, "client metrics": config.KindClientMetrics,
	} {
		for _, p := range kind.Properties() {
			s.add(name+" properties", p.Name)
		}
	}
	s.add("client properties", properties.Names()...)
}

var (
	sourceMetric   = regexp.MustCompile(`^(chronik|kafka)_[a-z0-9_]*[a-z0-9]$`)
	sourceVariable = regexp.MustCompile(`^CHRONIK_[A-Z_]*[A-Z]$`)
	sourceJSON     = regexp.MustCompile(`^json:"(\w+)`)
)

// addSource adds names from string literals. It covers what a healthy cluster does not show, such as the metrics
// and JSON fields of failures.
func (s surface) addSource(t *testing.T) {
	top, err := proctest.Top()
	if err != nil {
		t.Fatal(err)
	}
	err = filepath.WalkDir(filepath.Join(top, "internal"), func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		for n := range ast.Preorder(file) {
			if lit, ok := n.(*ast.BasicLit); ok && lit.Kind == token.STRING {
				text, _ := strconv.Unquote(lit.Value)
				s.addLiteral(filepath.ToSlash(strings.TrimPrefix(path, top)), text)
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

func (s surface) addLiteral(path, text string) {
	inCLI := strings.HasPrefix(path, "/internal/cli/")
	switch tag := sourceJSON.FindStringSubmatch(text); {
	case tag != nil && !strings.Contains(path, "/oauth/"): // tokens are input
		s.add("JSON fields", tag[1])
	case !inCLI && sourceMetric.MatchString(text):
		s.add("metrics", text)
	case inCLI && sourceVariable.MatchString(text):
		s.add("environment variables", text)
	}
}
