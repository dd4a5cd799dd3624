//go:build deploy && linux

package deploy

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

func TestTestcontainers(t *testing.T) {
	useContainers(t)
	podman.run(t, "tag", image, "docker.io/library/chronik:0", "docker.io/library/chronik:8.0.0")
	env := []string{
		"DOCKER_HOST=" + serveDockerAPI(t),
		// Both would pull another image.
		"TESTCONTAINERS_RYUK_DISABLED=true", "TESTCONTAINERS_CHECKS_DISABLE=true",
		// The ports are published here, even if this machine is itself a container.
		"TESTCONTAINERS_HOST_OVERRIDE=localhost", "TESTCONTAINERS_CONNECTION_MODE=docker_host",
	}
	for language, script := range map[string]string{
		"go":     "./orders.test -test.timeout=4m",
		"java":   `java -XX:TieredStopAtLevel=1 -cp ".:$(cat classpath)" org.junit.platform.console.ConsoleLauncher execute --fail-if-no-tests -c OrdersTest`,
		"node":   "node orders.test.js",
		"python": "venv/bin/pytest test_orders.py",
	} {
		t.Run(language, func(t *testing.T) {
			command{"env", "-C", filepath.Join(prepared, "testcontainers", language)}.with(env...).run(t, "sh", "-c", "exec "+script)
		})
	}
}

// Each code block of the manual page is an excerpt of the tested file that the link after it names.
func TestManualQuotesTheExamples(t *testing.T) {
	page, err := os.ReadFile(filepath.Join(top, "docs/applications/testing.md"))
	must(t, err)
	excerpts := regexp.MustCompile("(?s)```(?:go|java|python|ts)\n(.*?)```.*?\\]\\((?:\\.\\./)+(test/.*?)\\)").FindAllSubmatch(page, -1)
	if len(excerpts) == 0 {
		t.Fatal("the page has no examples")
	}
	words := func(code []byte) string { return strings.Join(strings.Fields(string(code)), " ") }
	for _, excerpt := range excerpts {
		file, err := os.ReadFile(filepath.Join(top, string(excerpt[2])))
		must(t, err)
		contains(t, words(file), words(excerpt[1]))
	}
}
