//go:build upgrade

package upgrade

import (
	"os"
	"path/filepath"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/testutil/wait"
	"github.com/chronik-stream/chronik/test/harness/proctest"
)

const mirrored = "mirrored" // the name of a mirror and of its topic

var createMirror = []string{"mirror", "create", mirrored, "--topics", mirrored, "--producers-restarted"}

// startSource starts a node of the earlier release with one record, and returns the flags with which to mirror it.
func (r *rolling) startSource() (flags []string) {
	source := proctest.Run(r.t, proctest.Config{Bin: r.earlier, Nodes: 1})
	k := r.client(source.Bootstrap())
	defer k.Close()
	if _, err := kadm.NewClient(k).CreateTopic(r.ctx, 1, 1, nil, mirrored); err != nil {
		r.t.Fatal(err)
	}
	if err := k.ProduceSync(r.ctx, &kgo.Record{Topic: mirrored, Value: []byte("at the source")}).FirstErr(); err != nil {
		r.t.Fatal(err)
	}
	dir := r.t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, mirrored+".properties"), []byte("bootstrap.servers="+source.Nodes[0].Addr()), 0o600); err != nil {
		r.t.Fatal(err)
	}
	return []string{"-o", "mirror.source.dir=" + dir}
}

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
