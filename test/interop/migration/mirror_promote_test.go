//go:build migration && linux

package migration

import (
	"errors"
	"fmt"
	"syscall"
	"testing"

	"github.com/chronik-stream/chronik/internal/testutil/wait"
)

// Each client stops with a backlog, so that the pipeline notices an offset that is too high as well as one that is too low.
func TestMirrorPromote(t *testing.T) {
	forEachSource(t, func(t *testing.T, m *mirrored) {
		p := startPipeline(m.source)
		m.create()
		p.advance()
		p.advance()

		check(t, p.consumer.CommitUncommittedOffsets(p.ctx))
		p.consumer.Close()
		m.source.awaitBacklog("franz", "results")
		p.java.Signal(syscall.SIGTERM)
		_ = p.java.Wait()
		m.source.awaitBacklog("streams", "to-streams")
		m.source.awaitBacklog("java", "to-java")
		p.stopKcat()

		t.Log(m.run("promote", "--timeout", "2m"))
		m.source.stop(syscall.SIGKILL)
		p.connect(m.destination)
		p.advance()
		p.consumer.Close()
	})
}

// stopKcat stops the first stages. kcat is idle then, because it drops a record that arrives while it is stopping.
func (p *pipeline) stopKcat() {
	p.t.Helper()
	p.stopProducing()
	w := p.workload("")
	defer w.k.Close()
	wait.For(p.t, "an idle kcat", func() error {
		if offsets, err := w.adm.FetchOffsets(p.ctx, "librdkafka"); offsets["to-librdkafka"][0].At != p.produced.Load() {
			return fmt.Errorf("offsets %v, error %v", offsets, err)
		}
		return nil
	})
	p.kcatConsumer.Signal(syscall.SIGTERM)
	_ = p.kcatProducer.Wait()
	for range 10 {
		p.produce()
	}
	check(p.t, p.producer.Flush(p.ctx))
}

// awaitBacklog waits until a group has a committed offset, and more than a marker follows it.
func (c *cluster) awaitBacklog(group, topic string) {
	c.t.Helper()
	w := c.workload("")
	defer w.k.Close()
	wait.For(c.t, "a backlog of "+group, func() error {
		committed, err := w.adm.FetchOffsets(c.ctx, group)
		ends, endErr := w.adm.ListCommittedOffsets(c.ctx, topic)
		if at, end := committed[topic][0].At, ends[topic][0].Offset; at <= 0 || end < at+2 {
			return fmt.Errorf("offset %d of %d, error %v", at, end, errors.Join(err, endErr))
		}
		return nil
	})
}
