// Package mutanttest runs tests against deliberate bugs. A bug stands in the code at a call of invariant.Mutant with its name; docs/reference/MUTANTS.md lists them all.
package mutanttest

import (
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

// Mutant is a deliberate bug. It is no type of its own, so that lists need no field names.
type Mutant = struct {
	Name  string
	Bug   string
	Tests string // which have to notice it, with | between them; empty while none does
}

// Run switches the bugs on, one at a time, each in a process of this test binary in which the tests have to fail. args are for that process. A
// test that hangs for -test.timeout has noticed the bug, too.
//
// The variable CHRONIK_MUTANTS asks for it: 1 stands for all bugs, names with commas for some. The binary needs the build tag mutant.
func Run(t *testing.T, mutants []Mutant, args ...string) {
	asked := os.Getenv("CHRONIK_MUTANTS")
	if asked == "" {
		t.Skip("run by make mutants")
	}
	for _, m := range mutants {
		if asked != "1" && !slices.Contains(strings.Split(asked, ","), m.Name) {
			continue
		}
		t.Run(m.Name, func(t *testing.T) {
			if m.Tests == "" {
				t.Skip("no test notices it yet")
			}
			c := exec.Command(os.Args[0], append([]string{"-test.run=^(" + m.Tests + ")$", "-test.failfast"}, args...)...)
			c.Env = append(os.Environ(), "CHRONIK_MUTANT="+m.Name, "CHRONIK_MUTANTS=")
			out, err := c.CombinedOutput()
			if err == nil {
				t.Errorf("%s did not notice that %s:\n%s", m.Tests, m.Bug, out)
			}
		})
	}
}
