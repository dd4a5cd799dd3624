//go:build linux

// Command failover measures how long partitions take no writes when something happens to the node that leads them: three nodes, each with a network
// namespace and a disk of its own, a probe every 10 ms to each partition, and one fault after another.
// It needs root.
//
//	make failover
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"slices"
	"syscall"

	"github.com/chronik-stream/chronik/test/bench/rig"
	"github.com/chronik-stream/chronik/test/harness/proctest/hosts"
)

// slowName is what -only selects the table of slow followers by.
const slowName = "slow followers"

func main() {
	bin := flag.String("bin", "../../bin/chronik-server", "the binary to measure")
	repeats := flag.Int("repeats", 5, "how often each fault is repeated")
	only := flag.String("only", "", "measure the rows whose names match this regular expression")
	page := flag.String("write", "", "write the report between its markers in this file")
	logs := flag.String("logs", "", "keep the logs of the nodes in this directory")
	tls := flag.Bool("tls", false, "use mutual TLS between the nodes for every fault")
	flag.Parse()
	if err := hosts.Isolate(); err != nil {
		fmt.Fprintln(os.Stderr, "failover:", err)
		os.Exit(1)
	}
	ctx, cancel := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer cancel()
	if err := run(ctx, *bin, *repeats, *tls, *only, *page, *logs); err != nil {
		fmt.Fprintln(os.Stderr, "failover:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, bin string, repeats int, tls bool, only, page, logs string) error {
	if repeats < 1 {
		return errors.New("-repeats must be at least 1")
	}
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
	report := rig.NewReport("failover")
	columns := []string{"Fault", "Median (worst)", "If the node is also the controller"}
	for i, r := range rows {
		if !wanted.MatchString(r.name) {
			continue
		}
		r.tls = r.tls || tls
		cells := []string{r.name}
		for _, raft := range []bool{false, true} {
			times, err := r.measure(ctx, bin, filepath.Join(logs, fmt.Sprintf("row-%d-%v", i+1, raft)), raft, repeats)
			if err != nil {
				return fmt.Errorf("%s: %w", r.name, err)
			}
			cells = append(cells, fmt.Sprintf("%d ms (%d ms)", rig.Median(times).Milliseconds(), slices.Max(times).Milliseconds()))
		}
		report.Row(columns, cells...)
	}
	if wanted.MatchString(slowName) {
		if err := slowFollowers(ctx, bin, filepath.Join(logs, "slow"), report); err != nil {
			return err
		}
	}
	return report.Finish(page)
}
