// Command testaudit reads the output of "go test -json", and finds what a passing run can hide: tests that skipped,
// and tests that a pattern no longer selects.
//
//	testaudit [-optional FILE] [-require "TestA TestB"] [-allow-skips] EVENTS...
//	testaudit -slowest N EVENTS...
package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"strings"
)

func main() {
	optionalFile := flag.String("optional", "", "a file that lists the tests that may skip")
	required := flag.String("require", "", "tests that must have passed, separated by spaces")
	allowSkips := flag.Bool("allow-skips", false, "accept the skip of any test that -require does not name")
	slowest := flag.Int("slowest", 0, "only print this many of the slowest packages")
	flag.Parse()

	results, err := readFiles(flag.Args())
	if err == nil && *slowest > 0 {
		printSlowest(os.Stdout, results, *slowest)
		return
	}
	optional, listErr := readOptional(*optionalFile)
	err = errors.Join(err, listErr)
	if err == nil {
		err = policy{optional: optional, required: strings.Fields(*required), allowSkips: *allowSkips}.check(results)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}
