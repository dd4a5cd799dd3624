package objectstore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/backup/point"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/objectstore/storetest"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/testutil/wait"
)

// checksumming reads the source of an upload twice, as the drivers of S3 and Azure do.
type checksumming struct{ objectstore.Store }

func (s checksumming) Put(ctx context.Context, key string, src io.ReaderAt, size int64) error {
	if _, err := io.Copy(io.Discard, io.NewSectionReader(src, 0, size)); err != nil {
		return err
	}
	return s.Store.Put(ctx, key, src, size)
}

// failAfter lets a number of reads succeed, and fails the next one, repeatedly.
func failAfter(s *store, successes int) (heal func()) {
	var reads int
	due := func() bool {
		reads++
		return reads%(successes+1) == 0
	}
	return s.Inject(storetest.Rule{Ops: storetest.Get | storetest.List, Mode: storetest.Fail, When: due})
}

func TestARestoreIsEconomicalWithItsSource(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		backups := newStore("backups")
		source := start(t, setup{store: backups})
		history, keys := source.createTiered("history", 1), numbered(8)
		source.CreateTopic("t", 1, 1)
		for _, key := range keys {
			source.backUp()
			source.Produce("t", 0, key)
		}
		s := source.stop(backups)
		size := s.log("history", 0).Bytes()
		copied := func(img *metadata.Image) bool { return !img.NeedsRestoreSource() }

		before := backups.Bytes(storetest.Get)
		c := start(t, setup{store: &store{storetest.NewFaults(checksumming{storetest.NewMem()}), "file:///own"}, from: backups})
		c.AwaitImage("the copy of the history", copied)
		if read := backups.Bytes(storetest.Get) - before; read < size || read > size*11/10 {
			t.Errorf("the restore has read %d bytes for %d bytes of records", read, size)
		}
		c.Kill()

		// No attempt can make all requests that the start or a partition needs.
		failAfter(backups, 3)
		c = s.restoreCluster()
		c.AwaitImage("the copy of the history", copied)
		c.wantKeys("t", 0, keys...)
		c.wantKeys("history", 0, history...)
	})
}

func TestARehearsalNeedsNoWriteAccess(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		backups, own := newStore("backups"), newStore("own")
		source := start(t, secured(setup{store: backups}))
		history := source.createTiered("history", 1)
		source.wantSchemaID("first", 1)
		source.wantSchemaID("second", 2)
		source.stop(backups)

		allow := own.Inject(storetest.Rule{Ops: storetest.Put | storetest.Delete, Mode: storetest.Fail, Err: objectstore.ErrDenied})
		for _, store := range []*store{nil, own} {
			c := start(t, secured(setup{store: store, from: backups}))
			c.wantSchemaID("second", 2)
			c.wantKeys("history", 0, history...)
			wait.For(t, "only warnings", func() error {
				if text := c.problems(1); !strings.Contains(text, "rehearsal") || strings.Count(text, "kind:") != strings.Count(text, "warning:") {
					return errors.New(text)
				}
				return nil
			})
			if store == nil {
				c.Kill()
				continue
			}
			allow()
			c.AwaitImage("the copy of the history", func(img *metadata.Image) bool { return !img.NeedsRestoreSource() })
		}
	})
}

// The point has an earlier state of a partition than the offsets of its groups.
func TestGroupsSkipNothingAfterAPartialPoint(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		backups := newStore("backups")
		source := start(t, setup{store: backups, Options: testcluster.Options{Nodes: 3}})
		source.CreateTopic("t", 1, 1)
		source.Produce("t", 0, "a", "b")
		source.backUp()
		source.Produce("t", 0, "c", "d")
		source.commitOffset("behind", "t", 1)
		source.commitOffset("ahead", "t", 4)
		source.Node(source.Image().TopicByName("t").Partitions[0].Leader).Kill()
		source.wantCommitted("behind", "t", 1)
		source.wantCommitted("ahead", "t", 4)
		source.set("backup.interval.ms", "1000")
		source.set("backup.enable", "true")
		source.AwaitImage("a partial point", func(img *metadata.Image) bool {
			return img.Backup().Latest.Partial && slices.Contains(backups.keys(t, ""), point.RootKey(img.Backup().Latest))
		})
		id := source.Image().Backup().Latest.ID
		source.Kill()

		c := start(t, setup{from: backups, Options: testcluster.Options{Properties: map[string]string{
			"restore.allow.partial": "true", "restore.point": fmt.Sprint(id),
		}}})
		c.Produce("t", 0, "new", "new", "new")
		c.awaitRestored()
		c.Kill() // the coordinator must not depend on the log end when it loads
		time.Sleep(time.Second)
		c.StartAll()
		c.wantCommitted("behind", "t", 1)
		c.wantCommitted("ahead", "t", 2)
	})
}
