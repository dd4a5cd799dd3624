package proctest

import (
	"context"
	"os/exec"
	"path/filepath"
	"testing"
	"time"
)

// Patience bounds a wait in tests: generous, since a busy machine is no bug.
const Patience = 60 * time.Second

// Run starts a cluster for a test and waits until it is ready; it ends with the
// test, and a failed test prints the ends of the logs.
func Run(t testing.TB, c Config) *Cluster {
	t.Helper()
	if c.Bin == "" {
		bin, err := Binary()
		if err != nil {
			t.Fatal(err)
		}
		c.Bin = bin
	}
	if c.Dir == "" {
		c.Dir = t.TempDir()
	}
	cl, err := New(c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		cl.Kill()
		if t.Failed() {
			for _, n := range cl.Nodes {
				t.Logf("node %d: the end of its log:\n%s", n.ID, n.LogTail(60))
			}
		}
	})
	if err := cl.Start(); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), Patience)
	defer cancel()
	if err := cl.WaitReady(ctx); err != nil {
		t.Fatal(err)
	}
	return cl
}

// Start runs a program until it is stopped or the test ends. A failed test prints the end of its log.
func Start(t testing.TB, name string, cmd *exec.Cmd) *Process {
	t.Helper()
	p := &Process{LogFile: filepath.Join(t.TempDir(), name+".log")}
	p.EndWith(t, name)
	cmd.SysProcAttr = DiesWithParent()
	if err := p.Launch(cmd); err != nil {
		t.Fatal(err)
	}
	return p
}

// EndWith kills the process at the end of a test. A failed test prints the end of its log.
func (p *Process) EndWith(t testing.TB, name string) {
	t.Cleanup(func() {
		p.Kill9()
		if t.Failed() {
			t.Logf("%s: the end of its log:\n%s", name, p.LogTail(100))
		}
	})
}
