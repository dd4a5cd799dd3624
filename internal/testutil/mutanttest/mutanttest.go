// Package mutanttest verifies that tests catch deliberate bugs (mutants). A mutant is a set of source
// replacements that the go command applies as an overlay, so product code contains no trace of it. All mutants
// share one build, and an environment variable activates one of them per test process.
package mutanttest

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// Mutant is a deliberate bug.
type Mutant struct {
	Name string
	Bug  string // the incorrect behavior
	// Tests maps a package directory to the tests in it, separated by |, of which at least one must fail.
	Tests map[string]string
	Edits []Edit
}

// Edit replaces the only occurrence of Old in File with New. Old ignores differences in white space. In New,
// the word MUTATED is a boolean expression that is true while the mutant is active. New must behave like Old
// while it is false.
type Edit struct {
	File     string // relative to the module root
	Old, New string
}

const (
	activeVariable = "TEST_MUTANT"
	switchFile     = "zz_mutant.go"
	switchSource   = "package %s\n\nimport \"os\"\n\nvar activeMutant = os.Getenv(%q)\n"
)

// replacement is an Edit that has been located in its file.
type replacement struct {
	mutant     string
	start, end int
	text       string
}

// Apply returns the mutated source files of the module at root, by relative path. Its error names every mutant
// that no longer matches the source.
func Apply(root string, mutants []Mutant) (map[string][]byte, error) {
	files, replacements := map[string][]byte{}, map[string][]replacement{}
	var errs []error
	for _, m := range mutants {
		for _, e := range m.Edits {
			source, err := os.ReadFile(filepath.Join(root, e.File))
			var r replacement
			if err == nil {
				r, err = locate(source, m.Name, e)
			}
			if err != nil {
				errs = append(errs, fmt.Errorf("mutant %s: %s: %w", m.Name, e.File, err))
				continue
			}
			files[e.File], replacements[e.File] = source, append(replacements[e.File], r)
		}
	}
	for file, list := range replacements {
		mutated, pkg, err := replace(files[file], list)
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", file, err))
			continue
		}
		files[file] = mutated
		files[filepath.Join(filepath.Dir(file), switchFile)] = fmt.Appendf(nil, switchSource, pkg, activeVariable)
	}
	return files, errors.Join(errs...)
}

func locate(source []byte, mutant string, e Edit) (replacement, error) {
	if !strings.Contains(e.New, "MUTATED") {
		return replacement{}, errors.New("the replacement does not use MUTATED, so it would always be active")
	}
	words := strings.Fields(regexp.QuoteMeta(e.Old))
	matches := regexp.MustCompile(strings.Join(words, `\s+`)).FindAllIndex(source, -1)
	if len(matches) != 1 {
		return replacement{}, fmt.Errorf("found %d matches, want 1, for %q", len(matches), strings.Join(strings.Fields(e.Old), " "))
	}
	text := strings.ReplaceAll(strings.TrimSpace(e.New), "MUTATED", fmt.Sprintf("(activeMutant == %q)", mutant))
	return replacement{mutant, matches[0][0], matches[0][1], text}, nil
}

// replace applies the replacements to one file, and also returns the name of its package.
func replace(source []byte, list []replacement) (mutated []byte, pkg string, err error) {
	slices.SortFunc(list, func(a, b replacement) int { return cmp.Compare(a.start, b.start) })
	var last replacement
	for _, r := range list {
		if r.start < last.end {
			return nil, "", fmt.Errorf("mutants %s and %s replace the same text", last.mutant, r.mutant)
		}
		mutated = append(append(mutated, source[last.end:r.start]...), r.text...)
		last = r
	}
	mutated = append(mutated, source[last.end:]...)
	f, err := parser.ParseFile(token.NewFileSet(), "", mutated, parser.SkipObjectResolution)
	if err != nil {
		return nil, "", fmt.Errorf("the mutated file does not parse: %w", err)
	}
	return mutated, f.Name.Name, nil
}

// writeOverlay stores the files in dir and returns the path for the -overlay flag of the go command.
func writeOverlay(root, dir string, files map[string][]byte) (string, error) {
	overlay := struct{ Replace map[string]string }{map[string]string{}}
	for file, source := range files {
		path := filepath.Join(dir, fmt.Sprint(len(overlay.Replace), "-", filepath.Base(file)))
		if err := os.WriteFile(path, source, 0o644); err != nil {
			return "", err
		}
		overlay.Replace[filepath.Join(root, file)] = path
	}
	data, err := json.Marshal(overlay)
	if err != nil {
		return "", err
	}
	path := filepath.Join(dir, "overlay.json")
	return path, os.WriteFile(path, data, 0o644)
}
