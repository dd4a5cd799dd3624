// Command attack does to a broker what a hostile network does, and fails if anybody is hurt: 200 slow senders, claims
// of 2 GiB, requests whose arrays claim a million elements, compression bombs, clients that read no answers, garbage, and a
// flood of connections, all at once, while a well-behaved client produces, reads its records back and connects anew. Then the same to a listener with TLS
// and logins: handshakes that stall, never end or come in masses, and wrong passwords by each mechanism as fast as they go.
//
//	make attack
//
// The run fails if an idle connection takes more than 40 KiB of resident memory, if the attack adds more than
// 256 MiB, or if the well-behaved client gets an error.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/test/bench/rig"
	"github.com/chronik-stream/chronik/test/harness/proctest"
)

// The limits.
const (
	maxPerConnection = 40 << 10
	maxAboveIdle     = 256 << 20
)

func main() {
	bin := flag.String("bin", "bin/chronik-server", "the binary to attack")
	idle := flag.Int("idle", 5000, "idle connections")
	scale := flag.Int("scale", 1, "multiplies the attackers")
	only := flag.String("only", "", "one kind of attacker alone")
	length := flag.Duration("for", 30*time.Second, "how long the attack lasts")
	page := flag.String("write", "", "write the report between its markers in this file")
	victim := flag.String("victim", "", "attack the broker at this address until standard input ends, and nothing else")
	secure := flag.Bool("secured", false, "only the listener with TLS and logins")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if *victim != "" {
		if err := hostile(ctx, attackers(*victim, *scale, *only, *secure)); err != nil {
			fmt.Fprintln(os.Stderr, "attackers:", err)
			os.Exit(1)
		}
		return
	}
	r := rig.NewReport("attack")
	o := options{*bin, *idle, *scale, *only, *length}
	var err error
	open, secured := !*secure && len(attackers("", 1, *only, false)) > 0, len(attackers("", 1, *only, true)) > 0
	switch {
	case open:
		err = o.open(ctx, r)
	case !secured:
		err = fmt.Errorf("no kind of attacker is called %q", *only)
	}
	if err == nil && secured {
		err = o.secured(ctx, r)
	}
	if err == nil {
		err = r.Finish(*page)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "attack:", err)
		os.Exit(1)
	}
}

type options struct {
	bin         string
	idle, scale int
	only        string
	length      time.Duration
}

// open attacks a node without security.
func (o options) open(ctx context.Context, r *rig.Report) error {
	if o.idle > 0 {
		if err := raiseFiles(uint64(o.idle) + 2000); err != nil {
			return err
		}
	}
	return o.withNode(func(bin, dir string) (proctest.Config, error) {
		return proctest.Config{Bin: bin, Dir: dir, Nodes: 1, Env: os.Environ()}, nil
	}, func(n *proctest.Node) error {
		good, err := newGood(ctx, func(ctx context.Context) error { return connectOpen(ctx, n.Addr()) }, kgo.SeedBrokers(n.Addr()))
		if err != nil {
			return err
		}
		defer good.close()
		if err := idleConnections(ctx, r, n, o.idle); err != nil {
			return err
		}
		return o.attack(ctx, r, n, good, n.Addr(), "")
	})
}

// secured attacks the listener with TLS and logins of another node.
func (o options) secured(ctx context.Context, r *rig.Report) error {
	return o.withNode(func(bin, dir string) (proctest.Config, error) { return securedConfig(ctx, bin, dir) }, func(n *proctest.Node) error {
		addr := fmt.Sprintf("%s:%d", n.Host, n.Ports[secured])
		good, err := newGood(ctx, func(ctx context.Context) error { return connectSecured(ctx, addr) }, loggingIn(addr)...)
		if err != nil {
			return err
		}
		defer good.close()
		return o.attack(ctx, r, n, good, addr, secured+": ")
	})
}

// withNode runs a node for as long as do does.
func (o options) withNode(config func(bin, dir string) (proctest.Config, error), do func(*proctest.Node) error) error {
	dir, err := os.MkdirTemp("", "attack")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	bin, err := filepath.Abs(o.bin)
	if err != nil {
		return err
	}
	c, err := config(bin, dir)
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
func (o options) attack(ctx context.Context, r *rig.Report, n *proctest.Node, good *good, addr, at string) error {
	calm, err := watched(ctx, n, good, nil, min(o.length, 5*time.Second))
	if err != nil {
		return err
	}
	a, err := startAttack(ctx, addr, o.scale, o.only, at != "")
	if err != nil {
		return err
	}
	defer a.stop()
	u, err := watched(ctx, n, good, a, o.length)
	if err != nil {
		return err
	}
	for _, d := range a.done {
		fmt.Printf("%s%s: %d connections, %d requests\n", at, d.Name, d.Connections, d.Requests)
		if d.Connections < int64(d.Workers) {
			return fmt.Errorf("the attack is incomplete: %s opened %d of %d connections", d.Name, d.Connections, d.Workers)
		}
	}
	above := u.peak - calm.idle
	r.Limit(at+"Resident memory added by the attack", mib(above), "<= 256 MiB", above <= maxAboveIdle)
	r.Limit(at+"Produce p99", u.records.beside(&calm.records), "no errors", u.records.good())
	r.Limit(at+"New connection p99", u.connects.beside(&calm.connects), "no errors", u.connects.good())
	return nil
}

func mib(n int64) string { return fmt.Sprintf("%.1f MiB", float64(n)/(1<<20)) }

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
	each := (after - before) / int64(count)
	r.Limit(fmt.Sprintf("Memory per idle connection before the attack, %d connections", count), fmt.Sprintf("%.1f KiB", float64(each)/1024),
		"<= 40 KiB", each <= maxPerConnection)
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
