package accept

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/test/bench/rig"
	"github.com/chronik-stream/chronik/test/harness/proctest"
)

// demo runs the demonstration and takes its time.
func (b *bench) demo(ctx context.Context) error {
	start := time.Now()
	out, err := exec.CommandContext(ctx, b.Bin, "demo").CombinedOutput()
	took := time.Since(start)
	if err != nil {
		return fmt.Errorf("%w\n%s", err, out)
	}
	if !strings.Contains(string(out), "PASS") {
		return fmt.Errorf("the demo did not pass:\n%s", out)
	}
	b.Report.Measure("`chronik-server demo`", fmt.Sprintf("%.1f s", took.Seconds()))
	return nil
}

// formation starts three nodes in random orders, and two of them again.
func (b *bench) formation(ctx context.Context) error {
	var first, later []time.Duration
	for round := range b.Rounds {
		cl, err := proctest.New(proctest.Config{Bin: b.Bin, Dir: filepath.Join(b.Dir, fmt.Sprintf("form-%d-%t", round, b.tls)), Nodes: 3, RaftTLS: b.tls})
		if err != nil {
			return err
		}
		order := rand.Perm(3)
		var last time.Time
		for _, i := range order {
			last = time.Now()
			if err := cl.Nodes[i].Start(); err != nil {
				return err
			}
		}
		if err := cl.WaitReady(ctx); err != nil {
			cl.Kill()
			return err
		}
		first = append(first, time.Since(last))
		cl.Kill()
		for _, i := range order[:2] {
			last = time.Now()
			if err := cl.Nodes[i].Start(); err != nil {
				return err
			}
		}
		err = cl.WaitReady(ctx)
		later = append(later, time.Since(last))
		cl.Kill()
		if err != nil {
			return err
		}
	}
	b.Report.Times(b.label("Three nodes ready, first start"), first)
	b.Report.Times(b.label("Two of three nodes ready after kill -9 of all"), later)
	return nil
}

var servedLine = regexp.MustCompile(`CreateTopics served (\S+) later`)

// failover runs the integration test of a killed leader for 20 rounds and reads its times.
func (b *bench) failover(ctx context.Context) error {
	cmd := exec.CommandContext(ctx, "go", "test", "-count=1", "-timeout", "20m", "-v", "-run", "^TestLeaderKilledUnderMetadataLoad$", "./test/process/integration")
	cmd.Dir = "../.."
	cmd.Env = append(os.Environ(), "TEST_KILLS=20", "TEST_BIN="+b.Bin)
	if b.tls {
		cmd.Env = append(cmd.Env, "TEST_RAFT_TLS=1")
	}
	out, err := cmd.CombinedOutput()
	if err != nil {
		return fmt.Errorf("%w\n%s", err, out)
	}
	var times []time.Duration
	for _, m := range servedLine.FindAllStringSubmatch(string(out), -1) {
		d, err := time.ParseDuration(m[1])
		if err != nil {
			return err
		}
		times = append(times, d)
	}
	if len(times) != 20 {
		return fmt.Errorf("%d rounds were reported, want 20\n%s", len(times), out)
	}
	b.Report.Times(b.label("CreateTopics served after kill -9 of the controller"), times)
	return nil
}

// startEmpty takes the time from exec to /readyz of a single node on an empty directory.
func (b *bench) startEmpty(ctx context.Context) error {
	var times []time.Duration
	for round := range 2*b.Rounds + 1 {
		cl, err := proctest.New(proctest.Config{Bin: b.Bin, Dir: filepath.Join(b.Dir, fmt.Sprintf("empty-%d", round)), Nodes: 1})
		if err != nil {
			return err
		}
		start := time.Now()
		if err := cl.Start(); err != nil {
			return err
		}
		err = cl.WaitReady(ctx)
		times = append(times, time.Since(start))
		cl.Kill()
		if err != nil {
			return err
		}
	}
	b.Report.Times(b.label("Single node ready, empty directory"), times)
	return nil
}

// startFull takes the time of a start with 1,000 partitions and 1 GiB after a clean stop.
func (b *bench) startFull(ctx context.Context) error {
	cl, err := proctest.New(proctest.Config{Bin: b.Bin, Dir: filepath.Join(b.Dir, "full"), Nodes: 1, Args: []string{"-o", "write.caching=true"}})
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
	n := cl.Nodes[0]
	k, err := kgo.NewClient(kgo.SeedBrokers(n.Addr()), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()))
	if err != nil {
		return err
	}
	defer k.Close()
	if _, err := kadm.NewClient(k).CreateTopic(ctx, 1000, 1, nil, "full"); err != nil {
		return err
	}
	value := make([]byte, 64<<10)
	var failed error
	for range (1 << 30) / len(value) {
		k.Produce(ctx, &kgo.Record{Topic: "full", Value: value}, func(_ *kgo.Record, err error) {
			if err != nil {
				failed = err
			}
		})
	}
	if err := errors.Join(k.Flush(ctx), failed); err != nil {
		return err
	}
	var times []time.Duration
	for range b.Rounds {
		if err := n.Stop(); err != nil {
			return fmt.Errorf("a clean stop ended with %w\n%s", err, n.LogTail(20))
		}
		start := time.Now()
		if err := n.Start(); err != nil {
			return err
		}
		if err := n.WaitReady(ctx); err != nil {
			return err
		}
		times = append(times, time.Since(start))
	}
	b.Report.Times(b.label("Single node ready, 1,000 partitions and 1 GiB, after a clean shutdown"), times)
	return nil
}

// memory reads the resident size of three idle nodes.
func (b *bench) memory(ctx context.Context) error {
	cl, err := proctest.New(proctest.Config{Bin: b.Bin, Dir: filepath.Join(b.Dir, fmt.Sprintf("idle-%t", b.tls)), Nodes: 3, RaftTLS: b.tls})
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
	err = rig.Sleep(ctx, 10*time.Second)
	if err != nil {
		return err
	}
	worst := 0.0
	for _, n := range cl.Nodes {
		resident, err := rig.Resident(n.Pid())
		if err != nil {
			return err
		}
		worst = max(worst, float64(resident)/(1<<20))
	}
	b.Report.Amount(b.label("Resident memory of an idle node, largest of three"), fmt.Sprintf("%.1f MiB", worst), worst)
	return nil
}
