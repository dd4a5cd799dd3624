// Package python runs the Python programs of the tests.
package python

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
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
		if err := install(ctx, requirements, dir); err != nil {
			return nil, err
		}
	}
	cmd := exec.Command("python3", args...)
	cmd.Env = append(os.Environ(), "PYTHONPATH="+dir)
	return cmd, nil
}

// install creates dir only when it is complete, so that no later test uses the remains of an interrupted pip.
func install(ctx context.Context, requirements, dir string) error {
	partial := fmt.Sprintf("%s.%d", dir, os.Getpid())
	defer os.RemoveAll(partial)
	pip := exec.CommandContext(ctx, "python3", "-m", "pip", "install", "--disable-pip-version-check", "--no-compile",
		"--only-binary=:all:", "--target", partial, "-r", requirements)
	if out, err := pip.CombinedOutput(); err != nil {
		return fmt.Errorf("pip: %w\n%s", err, out)
	}
	err := os.Rename(partial, dir)
	if errors.Is(err, fs.ErrExist) {
		return nil // another process has installed the same packages
	}
	return err
}
