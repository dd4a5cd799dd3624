package replica

import (
	"bytes"
	"testing"
	"testing/synctest"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/storage"
)

func TestAWrongTopicIDIsNoEvidenceOfADeletion(t *testing.T) {
	inBed(t, func(t *testing.T, b *bed) {
		const name = "/data/t-0/partition.metadata"
		b.topic("t")
		b.settle()
		b.append(b.partition("t"), "kept")
		synctest.Wait()
		want := b.read(b.partition("t"), 0)
		original, err := vfs.ReadFile(b.fs, name)
		b.must(err)
		restartWith := func(content []byte) {
			b.stop()
			b.must(vfs.ReplaceFile(b.fs, name, content))
			b.start()
			b.must(b.m.SetStraysAside(b.img))
		}

		restartWith([]byte("version: 0\ntopic_id: AAECAwQFBgcICQoLDA0ODw"))
		b.expectErr(b.partition("t").CheckLeader(-1), storage.ErrStorage)
		restartWith(original)
		if got := b.read(b.partition("t"), 0); !bytes.Equal(got, want) {
			t.Errorf("read %d of %d bytes", len(got), len(want))
		}
	})
}
