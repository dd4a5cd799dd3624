package main

import (
	"os/exec"
	"regexp"
	"testing"
)

// The test binary is built without linker flags, like the result of go install.
func TestVersionIsASemanticVersion(t *testing.T) {
	out, err := exec.Command("chronik-server", "version", "--format", "name").Output()
	if err != nil || !regexp.MustCompile(`^\d+\.\d+\.\d+(-dev)?\n$`).Match(out) {
		t.Errorf("version printed %q, %v", out, err)
	}
}
