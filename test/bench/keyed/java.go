package keyed

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"time"

	"github.com/chronik-stream/chronik/test/bench/events"
	"github.com/chronik-stream/chronik/test/bench/rig"
	"github.com/chronik-stream/chronik/test/harness/kafka"
	"github.com/chronik-stream/chronik/test/harness/proctest/jvm"
)

// javaClient is a running KeyedLoad.java.
type javaClient struct {
	cmd      *exec.Cmd
	commands io.Writer
	results  *bufio.Reader
}

func startJavaClient(ctx context.Context, dir string) (*javaClient, error) {
	jars, err := kafka.Jars(kafka.Server)
	if err != nil {
		return nil, err
	}
	classPath, err := jvm.Compile(jars, dir, []string{"-proc:none", "-Xlint:all,-path", "-Werror"}, "keyed/*.java")
	if err != nil {
		return nil, err
	}
	// The optimizing compiler would compete with the brokers for minutes.
	j := &javaClient{cmd: exec.CommandContext(ctx, "java", "-XX:TieredStopAtLevel=1", "-Xmx256m",
		"-Dorg.slf4j.simpleLogger.defaultLogLevel=error", "-cp", classPath, "KeyedLoad")}
	j.cmd.Stderr = os.Stderr
	if j.commands, err = j.cmd.StdinPipe(); err != nil {
		return nil, err
	}
	results, err := j.cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	j.results = bufio.NewReader(results)
	return j, j.cmd.Start()
}

func (j *javaClient) stop() {
	_ = j.cmd.Process.Kill()
	_ = j.cmd.Wait()
}

// run returns all figures of a trial except those of the disk.
func (j *javaClient) run(t trial, duration time.Duration) (f figures, err error) {
	records := int64(float64(t.load.rate) * duration.Seconds())
	megabytes := float64(records*recordSize) / 1e6
	counter, err := events.Start(t.broker.Pids())
	if err != nil {
		return f, err
	}
	used, err := t.broker.CPU(func() error {
		start := time.Now()
		if _, err := fmt.Fprintln(j.commands, t.broker.Addr, t.load.topic(), t.load.rate, records); err != nil {
			return err
		}
		_, err := fmt.Fscanln(j.results, &f[p50], &f[p99])
		f[throughput] = megabytes / time.Since(start).Seconds()
		return err
	})
	counts, countErr := counter.Stop()
	if err := errors.Join(err, countErr); err != nil {
		return f, fmt.Errorf("run the Java client: %w", err)
	}
	f[cpu] = used.Seconds() / (2 * megabytes / 1000)
	f.setCounts(counts, records)
	for _, pid := range t.broker.Pids() {
		bytes, err := rig.Resident(pid)
		if err != nil {
			return f, err
		}
		f[resident] += float64(bytes) / 1e6
	}
	return f, nil
}
