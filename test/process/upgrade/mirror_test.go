//go:build upgrade

package upgrade

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/testutil/wait"
)

// promoteMirror mirrors the source, and writes to the promoted topic.
func (r *rolling) promoteMirror() {
	r.done(createMirror...)
	wait.For(r.t, "the mirrored topic", func() error {
		_, err := r.command("mirror", "verify", mirrored, mirrored)
		return err
	})
	r.done("mirror", "promote", mirrored)
	k := r.client(nil)
	defer k.Close()
	if err := k.ProduceSync(r.ctx, &kgo.Record{Topic: mirrored, Value: []byte("after the promotion")}).FirstErr(); err != nil {
		r.t.Fatal(err)
	}
	r.consume(mirrored, 2)
}

// wantProducerIDs starts an idempotent and a transactional producer. The second one always has the same transactional id.
func (r *rolling) wantProducerIDs(jumped bool) {
	r.t.Helper()
	for _, opts := range [][]kgo.Opt{nil, {kgo.TransactionalID("renumbered")}} {
		k := r.client(nil, opts...)
		id, _, err := k.ProducerID(r.ctx)
		k.Close()
		if err != nil || id > 1<<40 != jumped {
			r.t.Errorf("a new producer has the id %d (%v); want a jump: %t", id, err, jumped)
		}
	}
}

// feed writes to the source of the mirror until stop is called.
func (r *rolling) feed(source *mirrorSource) (stop func()) {
	ctx, cancel := context.WithCancel(r.ctx)
	k := source.clients(kgo.DefaultProduceTopic(mirrored))
	var feeding sync.WaitGroup
	feeding.Go(func() {
		defer k.Close()
		for i := 0; ctx.Err() == nil; i++ {
			err := k.ProduceSync(r.ctx, kgo.StringRecord(fmt.Sprint("record ", i))).FirstErr()
			if err != nil && ctx.Err() == nil {
				r.t.Errorf("write to the source: %v", err)
			}
			time.Sleep(50 * time.Millisecond)
		}
	})
	stop = func() {
		cancel()
		feeding.Wait()
	}
	r.t.Cleanup(stop)
	return stop
}
