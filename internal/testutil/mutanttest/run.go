package mutanttest

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"time"
)

// Runner builds and runs the tests of a mutated module. It is not safe for concurrent use.
type Runner struct {
	root, dir, overlay, tags string

	binaries  map[string]string        // by package
	baselines map[string]time.Duration // duration of a passing run, by package and tests
}

// NewRunner applies all mutants to the module at root. It keeps its files in dir and builds with the given tags.
func NewRunner(root, dir, tags string, mutants []Mutant) (*Runner, error) {
	root, err := filepath.Abs(root)
	if err != nil {
		return nil, err
	}
	files, err := Apply(root, mutants)
	if err != nil {
		return nil, err
	}
	overlay, err := writeOverlay(root, dir, files)
	if err != nil {
		return nil, err
	}
	return &Runner{root, dir, overlay, tags, map[string]string{}, map[string]time.Duration{}}, nil
}

// failure matches what a test binary prints when a test fails, crashes or times out.
var failure = regexp.MustCompile(`(?ms)^=== RUN .*^\s*(--- FAIL: |panic: |fatal error: )`)

// Check returns nil if the tests of pkg pass without the mutant and one of them fails with it. args are
// additional flags for the test binary.
func (r *Runner) Check(m Mutant, pkg string, args ...string) error {
	tests := m.Tests[pkg]
	binary, err := r.build(pkg)
	if err != nil {
		return err
	}
	run := func(active string, timeout time.Duration) (string, error) {
		flags := []string{"-test.v", "-test.failfast", "-test.run=^(" + tests + ")$", "-test.timeout=" + timeout.String()}
		c := exec.Command(binary, append(flags, args...)...)
		c.Dir, c.Env = filepath.Join(r.root, pkg), append(os.Environ(), activeVariable+"="+active)
		out, err := c.CombinedOutput()
		return string(out), err
	}

	took, ok := r.baselines[pkg+" "+tests]
	if !ok {
		start := time.Now()
		out, err := run("", 10*time.Minute)
		if err != nil {
			return fmt.Errorf("%s fails without the mutant: %w\n%s", tests, err, tail(out))
		}
		for name := range strings.SplitSeq(tests, "|") {
			if !strings.Contains(out, "--- PASS: "+name+" ") {
				return fmt.Errorf("%s did not run in %s", name, pkg)
			}
		}
		took = time.Since(start)
		r.baselines[pkg+" "+tests] = took
	}

	// A mutant can make a test hang. The timeout is far above the passing run, so a slow machine is no catch.
	switch out, err := run(m.Name, 20*time.Second+5*took); {
	case err == nil:
		return fmt.Errorf("%s passes with the bug: %s", tests, m.Bug)
	case !failure.MatchString(out):
		return fmt.Errorf("the test binary exited without a test failure: %w\n%s", err, tail(out))
	}
	return nil
}

func (r *Runner) build(pkg string) (string, error) {
	if binary, ok := r.binaries[pkg]; ok {
		return binary, nil
	}
	binary := filepath.Join(r.dir, fmt.Sprint(len(r.binaries), ".test.exe"))
	c := exec.Command("go", "test", "-c", "-vet=off", "-overlay", r.overlay, "-tags", r.tags, "-o", binary, "./"+pkg)
	c.Dir = r.root
	if out, err := c.CombinedOutput(); err != nil {
		return "", fmt.Errorf("building %s with the mutants: %w\n%s", pkg, err, out)
	}
	r.binaries[pkg] = binary
	return binary, nil
}

// Compile returns the compiler's errors for the mutated packages.
func (r *Runner) Compile() error {
	c := exec.Command("go", "build", "-overlay", r.overlay, "-tags", r.tags, "./...")
	c.Dir = r.root
	if out, err := c.CombinedOutput(); err != nil {
		return fmt.Errorf("building the mutants: %w\n%s", err, out)
	}
	return nil
}

func tail(out string) string { return out[max(0, len(out)-8<<10):] }
