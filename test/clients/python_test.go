package clients

import (
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// pythonCommand runs Python with the packages of python/requirements.txt, which it installs on first use.
func pythonCommand(t *testing.T, args ...string) *exec.Cmd {
	t.Helper()
	const file = "python/requirements.txt"
	requirements, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	dir := filepath.Join(binFolder(t), fmt.Sprintf("python-%.4x", sha256.Sum256(requirements)))
	if _, err := os.Stat(dir); err != nil {
		install := exec.CommandContext(patient(t), "python3", "-m", "pip", "install", "--disable-pip-version-check", "--no-compile",
			"--only-binary=:all:", "--target", dir, "-r", file)
		if out, err := install.CombinedOutput(); err != nil {
			t.Logf("pip: %v\n%s", err, out)
			requireOrSkip(t, "Python with "+file)
		}
	}
	cmd := exec.Command("python3", args...)
	cmd.Env = append(os.Environ(), "PYTHONPATH="+dir)
	return cmd
}

func TestPythonTypes(t *testing.T) {
	if out, err := pythonCommand(t, "-m", "mypy", "--strict", "--cache-dir", t.TempDir(), "python", "../schemas/python").CombinedOutput(); err != nil {
		t.Errorf("mypy: %v\n%s", err, out)
	}
}
