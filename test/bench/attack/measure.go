// Package attack does to a broker what a hostile network does, and fails if anybody is hurt: 200 slow senders, claims
// of 2 GiB, requests whose arrays claim a million elements, compression bombs, clients that read no answers, garbage, and a
// flood of connections, all at once, while a well-behaved client produces, reads its records back and connects anew. Then the same to a listener with TLS
// and logins: handshakes that stall, never end or come in masses, and wrong passwords by each mechanism as fast as they go.
//
// The run fails if the well-behaved client gets an error.
package attack

import (
	"context"
	"flag"
	"fmt"
	"os"
	"sync"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/test/bench/rig"
	"github.com/chronik-stream/chronik/test/harness/proctest"
)

type bench struct {
	*rig.Run
	idle, scale int
	length      time.Duration
	securedOnly bool
}

// Define adds the flags of the benchmark, and returns it.
func Define(flags *flag.FlagSet) rig.Benchmark {
	b := &bench{}
	flags.IntVar(&b.idle, "idle", 5000, "idle connections")
	flags.IntVar(&b.scale, "scale", 1, "multiplies the attackers")
	flags.DurationVar(&b.length, "for", 30*time.Second, "how long the attack lasts")
	flags.BoolVar(&b.securedOnly, "secured", false, "only the listener with TLS and SASL")
	return b.run
}

func (b *bench) run(ctx context.Context, run *rig.Run) error {
	b.Run = run
	if !b.securedOnly && len(attackers("", 1, b.Only, false)) > 0 {
		err := b.open(ctx)
		if err != nil {
			return err
		}
	}
	if len(attackers("", 1, b.Only, true)) == 0 {
		return nil
	}
	return b.secured(ctx)
}

// open attacks a node without security.
func (b *bench) open(ctx context.Context) error {
	if b.idle > 0 {
		if err := raiseFiles(uint64(b.idle) + 2000); err != nil {
			return err
		}
	}
	return b.withNode(func(bin, dir string) (proctest.Config, error) {
		return proctest.Config{Bin: bin, Dir: dir, Nodes: 1, Env: os.Environ()}, nil
	}, func(n *proctest.Node) error {
		good, err := newGood(ctx, func(ctx context.Context) error { return connectOpen(ctx, n.Addr()) }, kgo.SeedBrokers(n.Addr()))
		if err != nil {
			return err
		}
		defer good.close()
		if err := idleConnections(ctx, b.Report, n, b.idle); err != nil {
			return err
		}
		return b.attack(ctx, n, good, n.Addr(), "")
	})
}

// secured attacks the listener with TLS and logins of another node.
func (b *bench) secured(ctx context.Context) error {
	return b.withNode(func(bin, dir string) (proctest.Config, error) { return securedConfig(ctx, bin, dir) }, func(n *proctest.Node) error {
		addr := fmt.Sprintf("%s:%d", n.Host, n.Ports[secured])
		good, err := newGood(ctx, func(ctx context.Context) error { return connectSecured(ctx, addr) }, loggingIn(addr)...)
		if err != nil {
			return err
		}
		defer good.close()
		return b.attack(ctx, n, good, addr, secured+": ")
	})
}

// withNode runs a node for as long as do does.
func (b *bench) withNode(config func(bin, dir string) (proctest.Config, error), do func(*proctest.Node) error) error {
	dir, err := os.MkdirTemp(b.Dir, "attack-")
	if err != nil {
		return err
	}
	c, err := config(b.Bin, dir)
	if err != nil {
		return err
	}
	cl, err := proctest.New(c)
	if err != nil {
		return err
	}
	defer cl.Kill()
	if err := cl.Start(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if err := cl.WaitReady(ctx); err != nil {
		return err
	}
	return do(cl.Nodes[0])
}

// attack measures a client first alone and then among attackers. at begins the rows.
func (b *bench) attack(ctx context.Context, n *proctest.Node, good *good, addr, at string) error {
	calm, err := watched(ctx, n, good, nil, min(b.length, 5*time.Second))
	if err != nil {
		return err
	}
	a, err := startAttack(ctx, b.Self, addr, b.scale, b.Only.String(), at != "")
	if err != nil {
		return err
	}
	defer a.stop()
	u, err := watched(ctx, n, good, a, b.length)
	if err != nil {
		return err
	}
	for _, d := range a.done {
		fmt.Printf("%s%s: %d connections, %d requests\n", at, d.Name, d.Connections, d.Requests)
		if d.Connections < int64(d.Workers) {
			return fmt.Errorf("the attack is incomplete: %s opened %d of %d connections", d.Name, d.Connections, d.Workers)
		}
	}
	above := float64(u.peak-calm.idle) / (1 << 20)
	b.Report.Amount(at+"Resident memory added by the attack", fmt.Sprintf("%.1f MiB", above), above)
	b.Report.Measure(at+"Produce p99", u.records.beside(&calm.records))
	b.Report.Measure(at+"New connection p99", u.connects.beside(&calm.connects))
	b.Report.Verify(u.records.good(), "%sthe well-behaved client failed to produce or consume", at)
	b.Report.Verify(u.connects.good(), "%sthe well-behaved client failed to connect", at)
	return nil
}

// raiseFiles makes room for n descriptors.
func raiseFiles(n uint64) error {
	var l syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &l); err != nil {
		return err
	}
	if l.Cur >= n {
		return nil
	}
	l.Cur = min(n, l.Max)
	if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &l); err != nil {
		return err
	}
	if l.Cur < n {
		return fmt.Errorf("%d files may be open, %d are needed: ulimit -n", l.Cur, n)
	}
	return nil
}

// idleConnections opens connections, has one request answered on each, and reads what they cost.
func idleConnections(ctx context.Context, r *rig.Report, n *proctest.Node, count int) error {
	if count == 0 {
		return nil
	}
	before, err := settled(ctx, n.Pid())
	if err != nil {
		return err
	}
	open := make([]*conn, 0, count)
	defer func() {
		for _, c := range open {
			c.Close()
		}
	}()
	for range count {
		c, err := dial(ctx, n.Addr())
		if err != nil {
			return err
		}
		open = append(open, c)
		if err := c.roundTrip(apiVersions()); err != nil {
			return err
		}
	}
	after, err := settled(ctx, n.Pid())
	if err != nil {
		return err
	}
	each := float64(after-before) / float64(count) / 1024
	r.Amount(fmt.Sprintf("Memory per idle connection before the attack, %d connections", count), fmt.Sprintf("%.1f KiB", each), each)
	return nil
}

// usage is what was seen while the broker was under attack, or left alone.
type usage struct {
	idle, peak        int64 // resident bytes at the beginning, and the most
	records, connects times // of the well-behaved client
}

// watched has the well-behaved client at work for a while, and attackers if there are any.
func watched(ctx context.Context, n *proctest.Node, good *good, a *attack, length time.Duration) (*usage, error) {
	u := &usage{}
	var err error
	if u.idle, err = settled(ctx, n.Pid()); err != nil {
		return nil, err
	}
	// Not a deadline: a dial that is under way then ends with one of its own, a moment before the context has.
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if a != nil {
		if err := a.begin(); err != nil {
			return nil, err
		}
	}
	var wg sync.WaitGroup
	wg.Go(func() {
		for ctx.Err() == nil {
			if rss, err := rig.Resident(n.Pid()); err == nil && rss > u.peak {
				u.peak = rss
			}
			time.Sleep(20 * time.Millisecond)
		}
	})
	defer time.AfterFunc(length, cancel).Stop()
	good.run(ctx, u)
	wg.Wait()
	if a != nil {
		if err := a.end(); err != nil {
			return nil, err
		}
	}
	if !n.Running() {
		return nil, fmt.Errorf("the broker has ended, see its log: %s", n.LogFile)
	}
	return u, nil
}
