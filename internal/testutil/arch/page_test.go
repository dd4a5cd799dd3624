package arch

import (
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const (
	top  = "../../../"
	page = "docs/development/architecture.md"
)

func readPage(t *testing.T) string {
	t.Helper()
	text, err := os.ReadFile(top + page)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// treeFolder matches a line of the page's tree that names a folder of internal.
var treeFolder = regexp.MustCompile(`^  ([a-z]+)/ `)

// The tree lists the folders of internal from the highest layer down, with a blank line between two layers.
func TestTheTreeHasTheLayers(t *testing.T) {
	_, tree, _ := strings.Cut(readPage(t), "\ninternal/\n")
	tree, _, _ = strings.Cut(tree, "```")
	var listed [][]string
	for paragraph := range strings.SplitSeq(tree, "\n\n") {
		var layer []string
		for line := range strings.Lines(paragraph) {
			if m := treeFolder.FindStringSubmatch(line); m != nil {
				layer = append(layer, m[1])
			}
		}
		listed = append(listed, layer)
	}
	slices.Reverse(listed)
	if !slices.EqualFunc(listed, layers, slices.Equal) {
		t.Errorf("the tree in %s has the layers\n%v, want\n%v", page, listed, layers)
	}
}

// stepSource matches a file below internal, and optionally one of its functions, as in "replica/notify.go: Send".
var stepSource = regexp.MustCompile(`\b((?:[a-z0-9-]+/)+\w+\.go)(?:: ([\w.]*\w))?`)

// pathSection matches the steps of a feature's path in a package comment.
var pathSection = regexp.MustCompile(`(?m)^# .* path\n\n(?:.+\n)+`)

func TestPathsNameWhatIsThere(t *testing.T) {
	texts := map[string]string{page: readPage(t)}
	for _, s := range sources(t) {
		if steps := pathSection.FindString(s.ast.Doc.Text()); steps != "" {
			texts[s.name] = steps
		}
	}
	if len(texts) == 1 {
		t.Fatal("no package comment has a path: the test looks for the wrong heading")
	}
	for name, text := range texts {
		named := stepSource.FindAllStringSubmatch(text, -1)
		if len(named) == 0 {
			t.Errorf("%s names no source file", name)
		}
		for _, m := range named {
			file, function := m[1], m[2][strings.LastIndex(m[2], ".")+1:]
			if !strings.HasPrefix(file, "internal/") && !strings.HasPrefix(file, "cmd/") {
				file = path.Join("internal", file)
			}
			source, err := os.ReadFile(top + file)
			if err != nil || function != "" && !strings.Contains(string(source), " "+function+"(") {
				t.Errorf("%s names %s, which does not exist", name, m[0])
			}
		}
	}
}
