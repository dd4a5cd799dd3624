package main

import (
	"fmt"
	"os"
	"regexp"
	"testing"
)

func TestEveryBenchmarkHasItsFlagsAndItsSection(t *testing.T) {
	for _, b := range benchmarks {
		b.flags(new(options)) // it panics if a benchmark redefines a shared flag
		if b.page == "" {
			continue
		}
		text, err := os.ReadFile(b.page)
		if err != nil {
			t.Fatal(err)
		}
		pattern := fmt.Sprintf("(?s)<!-- bench %s: begin -->\n`make bench NAME=%[1]s`.*<!-- bench %[1]s: end -->", b.name)
		section := regexp.MustCompile(pattern)
		if !section.Match(text) {
			t.Errorf("%s has no section for %s", b.page, b.name)
		}
	}
}
