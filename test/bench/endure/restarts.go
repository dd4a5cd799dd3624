package endure

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"runtime"
	"time"

	"github.com/chronik-stream/chronik/test/harness/proctest"
)

// restarts stops and starts the nodes of three in turn, while as many endless loops as there are cores run beside them.
func (b *bench) restarts(ctx context.Context) error {
	cl, err := proctest.New(proctest.Config{Bin: b.Bin, Dir: filepath.Join(b.Dir, "restarts"), Nodes: 3})
	if err != nil {
		return err
	}
	defer cl.Kill()
	if err := cl.Start(); err != nil {
		return err
	}
	if err := cl.WaitReady(ctx); err != nil {
		return err
	}
	for range runtime.NumCPU() {
		loop := exec.CommandContext(ctx, "sh", "-c", "while :; do :; done")
		if err := loop.Start(); err != nil {
			return err
		}
		defer func() {
			_ = loop.Process.Kill()
			_ = loop.Wait()
		}()
	}
	var times []time.Duration
	for i := range b.restartCount {
		n := cl.Nodes[i%len(cl.Nodes)]
		if err := n.Stop(); err != nil {
			return fmt.Errorf("restart %d: node %d did not stop in order: %w\n%s", i, n.ID, err, n.LogTail(20))
		}
		began := time.Now()
		if err := n.Start(); err != nil {
			return err
		}
		patience, cancel := context.WithTimeout(ctx, time.Minute)
		err := n.WaitReady(patience)
		cancel()
		if err != nil {
			return fmt.Errorf("restart %d: %w", i, err)
		}
		times = append(times, time.Since(began))
	}
	b.Report.Times(fmt.Sprintf("Node ready after each of %d restarts, all cores busy", len(times)), times)
	return nil
}
