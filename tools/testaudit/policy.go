package main

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
)

// testID names a test or subtest by its folder in the repository.
type testID struct{ pkg, test string }

// policy says which tests must run.
type policy struct {
	optional   []testID // may skip, with their subtests
	required   []string // must pass in some package
	allowSkips bool
}

func (p policy) check(results []result) error {
	var problems []error
	passed := map[string]bool{}
	for _, r := range results {
		switch {
		case r.test == "":
		case r.action == "pass":
			passed[r.test] = true
		case r.action == "skip" && !p.maySkip(r):
			problems = append(problems, fmt.Errorf("%s %s skipped, but is required: %s", r.pkg, r.test, r.lastOutput))
		}
	}
	if len(passed) == 0 {
		problems = append(problems, errors.New("no test passed; check the -run pattern and the build tags"))
	}
	for _, name := range p.required {
		if !passed[name] {
			problems = append(problems, fmt.Errorf("%s is required, but did not run or did not pass", name))
		}
	}
	return errors.Join(problems...)
}

func (p policy) maySkip(r result) bool {
	if p.allowSkips {
		return !slices.ContainsFunc(p.required, func(name string) bool { return within(r.test, name) })
	}
	return slices.ContainsFunc(p.optional, func(id testID) bool { return id.pkg == r.pkg && within(r.test, id.test) })
}

// within reports whether a test is the parent test or one of its subtests.
func within(test, parent string) bool {
	return test == parent || strings.HasPrefix(test, parent+"/")
}

// readOptional reads lines with a folder, a test and the reason why it may skip.
func readOptional(name string) ([]testID, error) {
	if name == "" {
		return nil, nil
	}
	text, err := os.ReadFile(name)
	if err != nil {
		return nil, err
	}
	var optional []testID
	for i, line := range strings.Split(string(text), "\n") {
		fields := strings.Fields(line)
		if len(fields) == 0 || strings.HasPrefix(fields[0], "#") {
			continue
		}
		if len(fields) < 3 {
			return nil, fmt.Errorf("%s:%d: expected a folder, a test and a reason", name, i+1)
		}
		optional = append(optional, testID{pkg: fields[0], test: fields[1]})
	}
	return optional, nil
}
