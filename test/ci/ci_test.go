// Package ci checks that the scripts in .ci run every test that the Makefile offers.
package ci

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const top = "../.."

// notTests are the targets outside the section "Benchmarks" that no script has to call.
var notTests = []string{
	"help", "clean",
	"check",         // a part of lint and test
	"demo",          // TestDemoPasses runs the command
	"java",          // only downloads
	"dist", "image", // deploy-test calls both
}

func TestEveryTargetRunsInAScript(t *testing.T) {
	scripts := read(t, ".ci/run") + read(t, ".ci/release") + read(t, ".ci/steps.sh")
	for _, target := range uncalled(read(t, "Makefile"), scripts) {
		t.Errorf("neither .ci/run nor .ci/release calls \"make %s\"; add a step to one of them", target)
	}
}

func TestAnUncalledTargetIsFound(t *testing.T) {
	const makefile = "##@ Checks\nX := 1\nrace: build\nsim: export X = 1\nsim:\nstores:\neos:\nlint:\nlint-deploy:\n##@ Benchmarks\nbench:\n"
	const scripts = "step_race() { make race FLAGS='-run sim'; }\n# make stores\necho run make lint\nA=1 make lint-deploy eos\n"
	if got, want := uncalled(makefile, scripts), []string{"sim", "stores", "lint"}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestEveryStepIsListed(t *testing.T) {
	for _, name := range []string{".ci/run", ".ci/release"} {
		script := read(t, name)
		listed := []string{"install"} // prepare runs it
		for _, list := range regexp.MustCompile(`(?m)^\w+=\(([^)]*)\)`).FindAllStringSubmatch(script, -1) {
			listed = append(listed, strings.Fields(list[1])...)
		}
		functions := regexp.MustCompile(`(?m)^step_(\w+)\(\)`).FindAllStringSubmatch(script, -1)
		if len(functions) == 0 {
			t.Errorf("%s defines no steps", name)
		}
		for _, function := range functions {
			step := strings.ReplaceAll(function[1], "_", "-")
			if !slices.Contains(listed, step) {
				t.Errorf("%s defines the step %s, but does not list it", name, step)
			}
		}
	}
}

func TestEveryModuleIsLinted(t *testing.T) {
	makefile := read(t, "Makefile")
	for _, pattern := range []string{"*/go.mod", "test/*/go.mod", "test/*/*/go.mod"} {
		files, err := filepath.Glob(filepath.Join(top, pattern))
		if err != nil {
			t.Fatal(err)
		}
		for _, file := range files {
			dir := strings.TrimPrefix(filepath.ToSlash(filepath.Dir(file)), top+"/")
			if !regexp.MustCompile(`cd ` + dir + ` && .*\) vet `).MatchString(makefile) {
				t.Errorf("make lint does not vet the module %s", dir)
			}
		}
	}
}

var (
	// makeCall matches make as a command, after optional variables, and captures its targets.
	makeCall = regexp.MustCompile(`(?m)(?:^|\{) *(?:\w+=(?:"[^"]*"|\S*) )*make((?: [a-z-]+)+)`)
	makeRule = regexp.MustCompile(`(?m)^([a-z][a-z0-9-]*):`)
)

// uncalled returns the Makefile's targets for testing that the scripts do not pass to make.
func uncalled(makefile, scripts string) []string {
	known := slices.Clone(notTests)
	for _, call := range makeCall.FindAllStringSubmatch(scripts, -1) {
		known = append(known, strings.Fields(call[1])...)
	}
	var missing []string
	for section := range strings.SplitSeq(makefile, "\n##@ ") {
		if strings.HasPrefix(section, "Benchmarks") {
			continue
		}
		for _, rule := range makeRule.FindAllStringSubmatch(section, -1) {
			if !slices.Contains(known, rule[1]) && !slices.Contains(missing, rule[1]) {
				missing = append(missing, rule[1])
			}
		}
	}
	return missing
}

func read(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(top, name))
	if err != nil {
		t.Fatal(err)
	}
	return strings.ReplaceAll(string(text), "\r\n", "\n")
}
