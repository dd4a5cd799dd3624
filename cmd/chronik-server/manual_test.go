package main

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// The README's headline figures are copies of results in docs/BENCHMARKS.md.
func TestHeadlineFiguresMatchTheBenchmarks(t *testing.T) {
	benchmarks := readText(t, filepath.Join(top, "docs", "BENCHMARKS.md"))
	want := "| Measurement | Result |\n|---|---|\n"
	for _, f := range []struct{ source, row string }{
		{`\| Single node ready, empty directory \| (\d+ ms)`, "Startup of an empty node | $1"},
		{`\| Resident memory of an idle node, largest of three \| (\S+ MiB)`, "Memory of an idle node | $1"},
		{`\| Produce 16 KiB batches, flushed, 8 partitions \| batches/s \| (\d+)`, "Flushed 16 KiB batches per second, one node | $1"},
		{`\| 3 \| Produce 16 KiB batches, flushed[^|]*\| (\S+) / (\S+)`, "CPU seconds per flushed GB, three nodes | $1 (Kafka: $2)"},
		{`\| Write pause after kill -9 of a partition leader[^|]*\| \S+ \((\d+) / (\d+) ms`, "Write pause after kill -9 of a leader | $1 ms (Kafka: $2 ms)"},
	} {
		source := regexp.MustCompile(f.source)
		found := source.FindString(benchmarks)
		if found == "" {
			t.Fatalf("docs/BENCHMARKS.md has no row that matches %s", f.source)
		}
		want += "| " + source.ReplaceAllString(found, f.row) + " |\n"
	}
	if !strings.Contains(readText(t, filepath.Join(top, "README.md")), "\n\n"+want+"\n") {
		t.Errorf("the figures in README.md are out of date; its table should be:\n%s", want)
	}
}

// The terms that Kafka operators search for lead to a section about them.
func TestManualHasHeadingsForKafkaTerms(t *testing.T) {
	for term, page := range map[string]string{
		"CA": "SECURITY.md", "mTLS": "SECURITY.md", "ISR": "GUARANTEES.md", "tombstones": "operations/partitions.md",
		"decommission": "operations/nodes.md", "rolling upgrade": "operations/upgrades.md", "backup": "operations/backup.md",
		"quorum loss": "operations/recovery.md", "consumer lag": "operations/monitoring.md",
	} {
		if !regexp.MustCompile(`(?im)^##.*\b` + term + `\b`).MatchString(readText(t, filepath.Join(top, "docs", page))) {
			t.Errorf("docs/%s has no heading with %q", page, term)
		}
	}
}

func TestReferenceIndexIsComplete(t *testing.T) {
	reference := filepath.Join(top, "docs", "reference")
	index := filepath.Join(reference, "README.md")
	pages := documents(t)
	for file := range pages {
		relative, err := filepath.Rel(reference, file)
		if err != nil {
			t.Fatal(err)
		}
		relative = filepath.ToSlash(relative)
		belongs := !strings.HasPrefix(relative, "../") || strings.HasPrefix(relative, "../adr/")
		if belongs && file != index && !strings.Contains(pages[index], "]("+relative+")") {
			t.Errorf("docs/reference/README.md does not link to %s", relative)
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
	named := regexp.MustCompile(`\bTest[A-Z]\w+`).FindAllString(readText(t, filepath.Join(top, "docs", "GUARANTEES.md")), -1)
	if len(named) == 0 {
		t.Error("docs/GUARANTEES.md names no tests")
	}
	for _, name := range named {
		if !declared[name] {
			t.Errorf("docs/GUARANTEES.md names %s, which does not exist", name)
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
