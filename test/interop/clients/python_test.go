package clients

import (
	"os/exec"
	"testing"

	"github.com/chronik-stream/chronik/test/harness/proctest/python"
)

// pythonCommand runs Python with the packages of python/requirements.txt, which it installs on first use.
func pythonCommand(t *testing.T, args ...string) *exec.Cmd {
	t.Helper()
	cmd, err := python.Command(t.Context(), "python/requirements.txt", args...)
	if err != nil {
		t.Fatal(err)
	}
	return cmd
}

func TestPythonTypes(t *testing.T) {
	t.Parallel()
	if out, err := pythonCommand(t, "-m", "mypy", "--strict", "--cache-dir", t.TempDir(), "python", "../schemas/python").CombinedOutput(); err != nil {
		t.Errorf("mypy: %v\n%s", err, out)
	}
}
