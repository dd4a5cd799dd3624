package main

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// The README's headline figures are copies of results in docs/benchmarks.md.
func TestHeadlineFiguresMatchTheBenchmarks(t *testing.T) {
	benchmarks := readText(t, filepath.Join(top, "docs", "benchmarks.md"))
	row := func(start string) []string {
		_, rest, found := strings.Cut(benchmarks, "\n| "+start+" | ")
		if !found {
			t.Fatalf("docs/benchmarks.md has no row %q", start)
		}
		cells, _, _ := strings.Cut(rest, " |\n")
		return strings.Split(cells, " | ")
	}
	columns, shown := row("Load | Broker"), []string{"p50 ms", "p99 ms", "MB/s", "CPU-s/GB", "Resident MB", "Disk writes"}
	table := strings.Join(shown, " | ") + " |\n|---|" + strings.Repeat("---|", len(shown)) + "\n"
	for _, load := range []string{"One record at a time", "12 partitions, 1 MB/s", "100 partitions, full speed"} {
		ours, kafka := row(load+" | Chronik"), row(load+" | Kafka 4.4.0")
		table += "| " + load + " |"
		for _, column := range shown {
			i := slices.Index(columns, column)
			table += " " + ours[i] + " / " + kafka[i] + " |"
		}
		table += "\n"
	}
	killed, _, _ := strings.Cut(row("kill -9")[0], " (")
	silent, _, _ := strings.Cut(row("Network partition")[0], " (")
	for _, want := range []string{table + "\n", "for " + killed + " after kill -9, and for " + silent + " if"} {
		if !strings.Contains(readText(t, filepath.Join(top, "README.md")), want) {
			t.Errorf("the figures in README.md are out of date; it should contain:\n%s", want)
		}
	}
}

// The terms that Kafka operators search for lead to a section about them.
func TestManualHasHeadingsForKafkaTerms(t *testing.T) {
	for term, page := range map[string]string{
		"CA": "operations/security.md", "mTLS": "operations/security.md", "ISR": "guarantees.md", "tombstones": "operations/partitions.md",
		"decommission": "operations/nodes.md", "rolling upgrade": "operations/upgrades.md", "backup": "operations/backup.md",
		"quorum loss": "operations/recovery.md", "consumer lag": "operations/monitoring.md",
	} {
		if !regexp.MustCompile(`(?im)^##.*\b` + term + `\b`).MatchString(readText(t, filepath.Join(top, "docs", page))) {
			t.Errorf("docs/%s has no heading with %q", page, term)
		}
	}
}

func TestIndexIsComplete(t *testing.T) {
	manual := filepath.Join(top, "docs")
	index := filepath.Join(manual, "README.md")
	pages := documents(t)
	for file := range pages {
		relative, err := filepath.Rel(manual, file)
		if err != nil {
			t.Fatal(err)
		}
		relative = filepath.ToSlash(relative)
		belongs := !strings.HasPrefix(relative, "../")
		if belongs && file != index && !strings.Contains(pages[index], "]("+relative+")") {
			t.Errorf("docs/README.md does not link to %s", relative)
		}
	}
}

func TestGuaranteesNameRealTests(t *testing.T) {
	declaration := regexp.MustCompile(`(?m)^func (Test\w+)\(`)
	declared := map[string]bool{}
	for _, dir := range []string{"internal", "test"} {
		err := filepath.WalkDir(filepath.Join(top, dir), func(path string, _ fs.DirEntry, err error) error {
			if err == nil && strings.HasSuffix(path, "_test.go") {
				for _, m := range declaration.FindAllStringSubmatch(readText(t, path), -1) {
					declared[m[1]] = true
				}
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	named := regexp.MustCompile(`\bTest[A-Z]\w+`).FindAllString(readText(t, filepath.Join(top, "docs", "guarantees.md")), -1)
	if len(named) == 0 {
		t.Error("docs/guarantees.md names no tests")
	}
	for _, name := range named {
		if !declared[name] {
			t.Errorf("docs/guarantees.md names %s, which does not exist", name)
		}
	}
}

func TestNoticeListsEveryLinkedModule(t *testing.T) {
	list := exec.Command("go", "list", "-deps", "-f", "{{with .Module}}{{if not .Main}}{{.Path}}{{end}}{{end}}", ".")
	list.Stderr = os.Stderr
	out, err := list.Output()
	if err != nil || len(out) == 0 {
		t.Fatalf("go list: %v", err)
	}
	notice := readText(t, filepath.Join(top, "NOTICE"))
	reported := map[string]bool{}
	for module := range strings.FieldsSeq(string(out)) {
		if !strings.Contains(notice, " "+module+" ") && !reported[module] {
			reported[module] = true
			t.Errorf("NOTICE does not list %s", module)
		}
	}
}
