package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
)

const module = "github.com/chronik-stream/chronik/"

// result is the outcome of a test, or of a whole package if test is empty.
type result struct {
	pkg, test  string
	action     string // pass, fail or skip
	seconds    float64
	lastOutput string // the reason of a skip
}

func readFiles(names []string) ([]result, error) {
	var all []result
	for _, name := range names {
		file, err := os.Open(name)
		if err != nil {
			return nil, err
		}
		results, err := readEvents(file)
		file.Close()
		if err != nil {
			return nil, fmt.Errorf("read %s: %w", name, err)
		}
		all = append(all, results...)
	}
	return all, nil
}

// readEvents decodes the stream that "go doc cmd/test2json" describes.
func readEvents(r io.Reader) ([]result, error) {
	var results []result
	lastOutput := map[[2]string]string{}
	decoder := json.NewDecoder(r)
	for {
		var event struct {
			Action, Package, Test, Output string
			Elapsed                       float64
		}
		err := decoder.Decode(&event)
		if errors.Is(err, io.EOF) {
			return results, nil
		}
		if err != nil {
			return nil, err
		}
		key := [2]string{event.Package, event.Test}
		switch event.Action {
		case "output":
			line := strings.TrimSpace(event.Output)
			if !strings.HasPrefix(line, "--- ") && !strings.HasPrefix(line, "=== ") {
				lastOutput[key] = line
			}
		case "pass", "fail", "skip":
			results = append(results, result{
				pkg: strings.TrimPrefix(event.Package, module), test: event.Test,
				action: event.Action, seconds: event.Elapsed, lastOutput: lastOutput[key],
			})
		}
	}
}

func printSlowest(w io.Writer, results []result, count int) {
	packages := slices.DeleteFunc(slices.Clone(results), func(r result) bool { return r.test != "" })
	slices.SortStableFunc(packages, func(a, b result) int { return cmp.Compare(b.seconds, a.seconds) })
	for _, r := range packages[:min(count, len(packages))] {
		fmt.Fprintf(w, "%6.0f s  %s\n", r.seconds, r.pkg)
	}
}
