package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

var alertsFile = filepath.Join(top, "deploy", "prometheus", "alerts.yml")

func TestAlertsWithPromtool(t *testing.T) {
	if _, err := exec.LookPath("promtool"); err != nil {
		t.Skip("needs promtool, from Prometheus")
	}
	tests := strings.Replace(alertsFile, ".yml", "_test.yml", 1)
	readText(t, alertsFile) // so that the test cache depends on both files
	readText(t, tests)
	if out, err := exec.Command("promtool", "test", "rules", tests).CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}

func TestEveryAlertIsDocumentedAndTested(t *testing.T) {
	var file struct {
		Groups []struct {
			Rules []struct {
				Alert               string
				Labels, Annotations map[string]string
			}
		}
	}
	if err := yaml.Unmarshal([]byte(readText(t, alertsFile)), &file); err != nil {
		t.Fatal(err)
	}
	manual := readText(t, filepath.Join(top, "docs", "reference", "alerts.md"))
	tests := readText(t, strings.Replace(alertsFile, ".yml", "_test.yml", 1))
	for _, r := range file.Groups[0].Rules {
		if severity := r.Labels["severity"]; r.Annotations["summary"] == "" || severity != "page" && severity != "ticket" {
			t.Errorf("%s needs a summary and the severity page or ticket", r.Alert)
		}
		if !strings.Contains(manual, "`"+r.Alert+"`") {
			t.Errorf("docs/reference/alerts.md does not mention %s", r.Alert)
		}
		if !strings.Contains(tests, r.Alert) {
			t.Errorf("%s has no test", r.Alert)
		}
	}
}

func readText(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
