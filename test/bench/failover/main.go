//go:build linux

// Command failover measures how long partitions take no writes when something happens to the node that leads them: three nodes, each with a network
// namespace and a disk of its own, a probe every 10 ms to each partition, and one fault after another. It prints a table, and puts it into
// docs/BENCHMARKS.md if asked. Root is needed.
//
//	make failover
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/chronik-stream/chronik/test/bench/rig"
	"github.com/chronik-stream/chronik/test/proctest/hosts"
)

// slowName is what -only selects the table of slow followers by.
const slowName = "slow followers"

func main() {
	bin := flag.String("bin", "../../bin/chronik-server", "the binary to measure")
	repeats := flag.Int("repeats", 30, "how often each fault is repeated")
	only := flag.String("only", "", "measure the rows whose names match this regular expression")
	page := flag.String("write", "", "put the table between the marks in this file")
	logs := flag.String("logs", "", "keep the logs of the nodes in this directory")
	flag.Parse()
	if err := hosts.Isolate(); err != nil {
		fmt.Fprintln(os.Stderr, "failover:", err)
		os.Exit(1)
	}
	ctx, cancel := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer cancel()
	if err := run(ctx, *bin, *repeats, *only, *page, *logs); err != nil {
		fmt.Fprintln(os.Stderr, "failover:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, bin string, repeats int, only, page, logs string) error {
	wanted, err := regexp.Compile(only)
	if err != nil {
		return err
	}
	if !wanted.MatchString(slowName) && !slices.ContainsFunc(rows, func(r row) bool { return wanted.MatchString(r.name) }) {
		return fmt.Errorf("no row has a name that matches %q", only)
	}
	if bin, err = filepath.Abs(bin); err != nil {
		return err
	}
	if logs == "" {
		if logs, err = os.MkdirTemp("", "chronik-failover-"); err != nil {
			return err
		}
		defer os.RemoveAll(logs)
	}
	if err := hosts.Prepare(3, diskSize); err != nil {
		return err
	}
	var table strings.Builder
	say := func(format string, args ...any) {
		fmt.Printf(format+"\n", args...)
		fmt.Fprintf(&table, format+"\n", args...)
	}
	say("Before: %s.\n", rig.Machine())
	say("| what happens to the leader | median | worst | bars | if it is Raft leader too: median | worst | bars | repeats | load | |")
	say("|---|---|---|---|---|---|---|---|---|---|")
	missed := 0
	for _, r := range rows {
		if !wanted.MatchString(r.name) {
			continue
		}
		var cells []string
		verdict := ""
		for i, raft := range []bool{false, true} {
			times, err := r.measure(ctx, bin, filepath.Join(logs, fmt.Sprintf("%s-%v", strings.ReplaceAll(r.name, " ", "-"), raft)), raft, r.repeats(repeats))
			if err != nil {
				return fmt.Errorf("%s: %w", r.name, err)
			}
			median, worst, bar := rig.Median(times).Milliseconds(), slices.Max(times).Milliseconds(), r.bars[i]
			cells = append(cells, fmt.Sprintf("%d ms | %d ms | <= %d, %d", median, worst, bar.median, bar.worst))
			if median > bar.median || worst > bar.worst {
				verdict = "MISSED"
			}
		}
		if verdict != "" {
			missed++
		}
		say("| %s | %s | %d | %s | %s |", r.name, strings.Join(cells, " | "), r.repeats(repeats), rig.LoadAverage(), verdict)
	}
	if wanted.MatchString(slowName) {
		n, err := slowFollowers(ctx, bin, filepath.Join(logs, "slow"), say)
		if err != nil {
			return err
		}
		missed += n
	}
	say("\nAfter: %s.", rig.Machine())
	if page != "" {
		if err := rig.WriteTable(page, "failover", table.String()); err != nil {
			return err
		}
	}
	if missed > 0 {
		return fmt.Errorf("%d rows missed their bar", missed)
	}
	return nil
}

func text(d time.Duration) string { return d.Round(time.Millisecond).String() }
