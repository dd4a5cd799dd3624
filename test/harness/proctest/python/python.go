// Package python runs the Python programs of the tests.
package python

import (
	"context"
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"

	"github.com/chronik-stream/chronik/test/harness/proctest"
)

// installing serializes pip, whose result parallel tests share.
var installing sync.Mutex

// Command returns a Python command with the packages of a requirements file, which it installs on first use.
func Command(ctx context.Context, requirements string, args ...string) (*exec.Cmd, error) {
	content, err := os.ReadFile(requirements)
	if err != nil {
		return nil, err
	}
	top, err := proctest.Top()
	if err != nil {
		return nil, err
	}
	dir := filepath.Join(top, "bin", fmt.Sprintf("python-%.4x", sha256.Sum256(content)))
	installing.Lock()
	defer installing.Unlock()
	if _, err := os.Stat(dir); err != nil {
		install := exec.CommandContext(ctx, "python3", "-m", "pip", "install", "--disable-pip-version-check", "--no-compile",
			"--only-binary=:all:", "--target", dir, "-r", requirements)
		if out, err := install.CombinedOutput(); err != nil {
			return nil, fmt.Errorf("pip: %w\n%s", err, out)
		}
	}
	cmd := exec.Command("python3", args...)
	cmd.Env = append(os.Environ(), "PYTHONPATH="+dir)
	return cmd, nil
}
