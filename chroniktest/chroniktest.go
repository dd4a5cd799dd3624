// Package chroniktest runs real Chronik nodes inside a Go test, for any Kafka client library.
//
//	cluster := chroniktest.Start(t, chroniktest.WithTopic("orders", 3))
//	client, err := kgo.NewClient(kgo.SeedBrokers(cluster.Addrs()...))
//
// Each cluster has its own loopback ports and temporary directory, so tests can run in parallel. The nodes ignore
// CHRONIK_* and KAFKA_* variables, and leave the signal handlers, default logger, metrics registry and memory limit of
// the process alone. Their log is printed only if the test fails.
//
// The defaults differ from those of a server in three ways: groups have no initial rebalance delay, internal topics
// have one partition for each node, and free disk space is neither reserved nor checked.
//
// Start and the methods of Cluster report errors with t.Fatal, so call them from the goroutine that runs the test.
// Only Addrs is safe in any goroutine.
package chroniktest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"testing"
	"time"
)

const (
	// patience only ends a wait that would otherwise hang. The race detector on a busy machine can need much of it.
	patience     = 2 * time.Minute
	pollInterval = 5 * time.Millisecond
)

// Cluster is a set of nodes that runs until its test ends. The node IDs start at 1.
type Cluster struct {
	t       testing.TB
	dir     string
	ports   reservations
	log     logTail
	members []*member
}

// Start starts a cluster, and returns when all its nodes and topics are ready for clients. When the test ends, the
// nodes shut down and their files are deleted.
func Start(t testing.TB, options ...Option) *Cluster {
	t.Helper()
	s := settings{nodes: 1, properties: map[string]string{}}
	for _, apply := range options {
		apply(&s)
	}
	c := &Cluster{t: t}
	t.Cleanup(c.close)
	c.check(c.configure(&s))
	for _, m := range c.members {
		m.start(&c.log)
	}
	c.check(c.awaitReady())
	c.check(c.createTopics(s.topics))
	return c
}

// Addrs returns the host:port of every node, in the order of the node IDs. The addresses never change.
func (c *Cluster) Addrs() []string {
	addrs := make([]string, len(c.members))
	for i, m := range c.members {
		addrs[i] = m.kafkaAddr
	}
	return addrs
}

// Stop shuts a node down cleanly, unless it is already stopped. Its port then refuses connections.
func (c *Cluster) Stop(id int) {
	c.t.Helper()
	if id < 1 || id > len(c.members) {
		c.check(fmt.Errorf("node %d does not exist; the IDs range from 1 to %d", id, len(c.members)))
	}
	c.check(c.members[id-1].stop())
}

// Restart stops a node if it is running, and starts it with the same address and data. It returns when the replicas
// of all running nodes are in sync. If the running nodes are too few for a quorum, it returns without waiting.
func (c *Cluster) Restart(id int) {
	c.t.Helper()
	c.Stop(id)
	c.members[id-1].start(&c.log)
	if voters := c.voters(); 2*len(running(voters)) > len(voters) {
		c.check(c.awaitReady())
	}
}

func (c *Cluster) check(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatalf("chroniktest: %v", err)
	}
}

// configure creates the directory and the members, without starting them.
func (c *Cluster) configure(s *settings) (err error) {
	if err := s.validate(); err != nil {
		return err
	}
	// The path of t.TempDir contains the test's name, which need not be valid in data.dir.
	if c.dir, err = os.MkdirTemp("", "chroniktest-"); err != nil {
		return err
	}
	for i := range s.nodes {
		m := &member{id: i + 1}
		for _, addr := range []*string{&m.kafkaAddr, &m.raftAddr} {
			if *addr, err = c.ports.reserve(); err != nil {
				return fmt.Errorf("reserve a loopback port: %w", err)
			}
		}
		c.members = append(c.members, m)
	}
	for _, m := range c.members {
		if m.config, err = s.config(m, c.voters(), c.dir); err != nil {
			return err
		}
	}
	return nil
}

func (c *Cluster) voters() []*member {
	if len(c.members) < 3 {
		return c.members[:1]
	}
	return c.members[:3]
}

func running(members []*member) []*member {
	return slices.DeleteFunc(slices.Clone(members), func(m *member) bool { return m.run == nil })
}

func (c *Cluster) createTopics(topics []topic) error {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	first := c.members[0].run.node.Load()
	for _, t := range topics {
		if err := first.CreateTopic(ctx, t.name, int32(t.partitions)); err != nil {
			return fmt.Errorf("create topic %q: %w", t.name, err)
		}
	}
	return c.awaitReady()
}

// awaitReady waits until the running nodes are ready, or one of them fails.
func (c *Cluster) awaitReady() error {
	members := running(c.members)
	for deadline := time.Now().Add(patience); ; time.Sleep(pollInterval) {
		if i := slices.IndexFunc(members, (*member).exited); i >= 0 {
			return cmp.Or(members[i].stop(), fmt.Errorf("node %d has exited", members[i].id))
		}
		err := checkReady(members)
		if err == nil {
			return nil
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("the cluster is not ready after %v: %w", patience, err)
		}
	}
}

// checkReady returns nil if all members have caught up with the same metadata, so that a client can use any of them.
func checkReady(members []*member) error {
	var indexes []uint64
	for _, m := range members {
		n := m.run.node.Load()
		if n == nil {
			return fmt.Errorf("node %d is still starting", m.id)
		}
		before := n.Image().Index()
		if err := n.CaughtUp(context.Background()); err != nil {
			return fmt.Errorf("node %d: %w", m.id, err)
		}
		indexes = append(indexes, before, n.Image().Index())
	}
	if slices.Min(indexes) != slices.Max(indexes) {
		return errors.New("the metadata is still changing")
	}
	return nil
}

func (c *Cluster) close() {
	for _, m := range running(c.members) {
		m.run.cancel()
	}
	var errs []error
	for _, m := range c.members {
		errs = append(errs, m.stop())
	}
	c.ports.release()
	if err := errors.Join(append(errs, os.RemoveAll(c.dir))...); err != nil {
		c.t.Errorf("chroniktest: %v", err)
	}
	if log := c.log.String(); c.t.Failed() && log != "" {
		c.t.Logf("chroniktest: log of the nodes:\n%s", log)
	}
}
