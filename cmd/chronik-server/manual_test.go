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
	"time"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/problem"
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
	columns, shown := row("Load | Broker"), []string{"p50 ms", "p99 ms", "MB/s", "Resident MB"}
	table := strings.Join(shown, " | ") + " |\n|---|" + strings.Repeat("---|", len(shown)) + "\n"
	for _, load := range []string{"One record at a time", "12 partitions, 1 MB/s", "100 partitions, full speed"} {
		results := row(load + " | Chronik")
		table += "| " + load + " |"
		for _, column := range shown {
			table += " " + results[slices.Index(columns, column)] + " |"
		}
		table += "\n"
	}
	if !strings.Contains(readText(t, filepath.Join(top, "README.md")), table+"\n") {
		t.Errorf("the figures in README.md are out of date; it should contain:\n%s", table)
	}
	for _, fault := range []string{"kill -9", "Network partition"} {
		for _, result := range row(fault) {
			median, _, _ := strings.Cut(result, " (")
			if pause, err := time.ParseDuration(strings.ReplaceAll(median, " ", "")); err != nil || pause >= time.Second {
				t.Errorf("README.md promises a failover in less than a second, but docs/benchmarks.md has %s for %s", median, fault)
			}
		}
	}
}

// Words are counted as by wc -w. Only reference pages are for look-up, and may be longer.
func TestPagesAreShort(t *testing.T) {
	manual := filepath.Join(top, "docs")
	for file, text := range documents(t) {
		limit := 2000
		switch {
		case file == filepath.Join(top, "README.md"):
			limit = 1000
		case !strings.HasPrefix(file, manual) || filepath.Dir(file) == filepath.Join(manual, "reference"):
			continue
		}
		if words := len(strings.Fields(text)); words > limit {
			t.Errorf("%s has %d words, more than %d: shorten or split it", file, words, limit)
		}
	}
}

func TestMonitoringNamesEveryHealthCheck(t *testing.T) {
	page := readText(t, filepath.Join(top, "docs", "operations", "monitoring.md"))
	for _, kind := range problem.Kinds() {
		if !strings.Contains(page, "`"+string(kind)+"`") {
			t.Errorf("docs/operations/monitoring.md does not name the check %s", kind)
		}
	}
}

func TestUpgradeNotesNameEveryFeature(t *testing.T) {
	page := readText(t, filepath.Join(top, "docs", "operations", "upgrades.md"))
	for _, feature := range metadata.SupportedFeatures() {
		if feature.Name != metadata.MetadataVersion && !strings.Contains(page, "| `"+feature.Name+"`") {
			t.Errorf("docs/operations/upgrades.md has no row for the feature %s", feature.Name)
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
	declaration := regexp.MustCompile(`\nfunc (Test\w+)\(`) // the literal prefix makes the search fast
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
	for _, page := range []string{"docs/guarantees.md", "docs/operations/cluster-guarantees.md"} {
		named := regexp.MustCompile(`\bTest[A-Z]\w+`).FindAllString(readText(t, filepath.Join(top, page)), -1)
		if len(named) == 0 {
			t.Errorf("%s names no tests", page)
		}
		for _, name := range named {
			if !declared[name] {
				t.Errorf("%s names %s, which does not exist", page, name)
			}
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
