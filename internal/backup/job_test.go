package backup

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chronik-stream/chronik/internal/backup/point"
	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/storage/patch"
	backupv1 "github.com/chronik-stream/chronik/proto/backup/v1"
)

// soleReplica is a compacted log whose records are committed at once. Each record has its own segment.
type soleReplica struct {
	t     *testing.T
	files *vfstest.Mem
	dir   *storage.Directory
	log   *storage.Log
	clock *clock.Manual
	epoch int32
	lease time.Duration // of KeepTombstones
}

func (r *soleReplica) Committed(int32) (replica.Committed, error) {
	end := r.log.End()
	return replica.Committed{LeaderEpoch: r.epoch, Start: r.log.Start(), End: end, CompactedTo: max(end, r.log.CompactionReach())}, nil
}

func (r *soleReplica) LeaderLog(int32) (*storage.Log, int64, error) { return r.log, r.log.End(), nil }
func (r *soleReplica) CheckLeader(int32) error                      { return nil }
func (r *soleReplica) Config() *config.Topic {
	return &config.Topic{CleanupPolicy: []string{"compact"}}
}
func (r *soleReplica) KeepTombstones(_ int64, d time.Duration) { r.lease = d }

func withReplica(t *testing.T, test func(*soleReplica)) {
	synctest.Test(t, func(t *testing.T) {
		r, files := &soleReplica{t: t, clock: clock.NewManual(1_700_000_000_000)}, vfstest.NewMem()
		r.must(files.MkdirAll("/data"))
		dir, err := storage.OpenDirectory(storage.DirectoryOptions{FS: files, Path: "/data", Clock: r.clock})
		r.must(err)
		r.must(dir.Recover(t.Context()))
		r.files, r.dir = files, dir
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error)
		go func() { done <- dir.Run(ctx) }()
		defer func() {
			cancel()
			<-done
			r.must(dir.Close(context.Background()))
		}()
		r.log, err = dir.Create(storage.LogID{Topic: "t", TopicID: [16]byte{1}}, storage.LogOptions{Compacted: true, SegmentMillis: 1})
		r.must(err)
		test(r)
	})
}

func (r *soleReplica) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

// write appends a record for each key. An empty value makes them tombstones.
func (r *soleReplica) write(value string, keys ...string) {
	r.t.Helper()
	for _, key := range keys {
		r.clock.Add(time.Second)
		b := record.NewBuilder()
		if value == "" {
			b.Add(r.clock.NowMillis(), []byte(key), nil)
		} else {
			b.Add(r.clock.NowMillis(), []byte(key), []byte(value))
		}
		batch, err := b.Build()
		r.must(err)
		appends := []storage.Append{{Batch: batch}}
		r.must(r.log.Append(r.epoch, appends))
		r.must(appends[0].Err)
		synctest.Wait()
		r.log.SetRetentionBound(r.log.End())
	}
}

// compact lets the cleaner make a pass.
func (r *soleReplica) compact() {
	r.clock.Add(time.Minute)
	time.Sleep(time.Minute)
}

func (r *soleReplica) cut(from point.Position) *backupv1.Task {
	c, _ := r.Committed(r.epoch)
	return &backupv1.Task{
		LeaderEpoch: r.epoch, Position: from.Message(), Floor: c.Start, Cut: &backupv1.Held{Start: c.Start, End: c.End, CompactedTo: c.CompactedTo},
	}
}

// offsets reads a job's snapshot, and returns the offsets of its batches.
func (r *soleReplica) offsets(j *job) (offsets []int64) {
	r.t.Helper()
	r.must(j.err)
	defer j.release()
	reader := newRangeReader(j, newPacer(context.Background(), j.pending, 0))
	defer reader.close()
	run, err := reader.next(j.position.End)
	r.must(err)
	o := &dataObject{}
	extent := o.add(run)
	content := make([]byte, extent.Size-int64(extent.FooterSize))
	_, err = o.ReadAt(content, 0)
	r.must(err)
	for len(content) > 0 {
		var b record.Batch
		b, content, err = record.Next(content)
		r.must(err)
		if b.Count() > 0 {
			offsets = append(offsets, b.BaseOffset())
		}
	}
	j.add(extent)
	j.reachEnd()
	return offsets
}

func (r *soleReplica) want(j *job, restarted bool, offsets ...int64) point.Position {
	r.t.Helper()
	if got := r.offsets(j); !slices.Equal(got, offsets) || j.restarted != restarted {
		r.t.Fatalf("uploaded offsets %v, restarted %t; want %v, %t", got, j.restarted, offsets, restarted)
	}
	return j.position
}

func TestAnUploadIgnoresLaterCompactionAndRetention(t *testing.T) {
	withReplica(t, func(r *soleReplica) {
		r.write("old", "a", "b")
		j := newJob(r, r.cut(point.Position{}))
		r.write("new", "a", "b", "c")
		r.compact()
		r.must(r.log.TrimBefore(4))
		r.compact()
		r.want(j, true, 0, 1)
	})
}

func TestACutThatTheLogHasPassedIsVoid(t *testing.T) {
	for name, pass := range map[string]func(*soleReplica){
		"compaction": (*soleReplica).compact,
		"retention":  func(r *soleReplica) { r.must(r.log.TrimBefore(1)) },
	} {
		t.Run(name, func(t *testing.T) {
			withReplica(t, func(r *soleReplica) {
				r.write("old", "a", "b")
				task := r.cut(point.Position{})
				r.write("new", "a", "c")
				pass(r)
				j := newJob(r, task)
				defer j.release()
				if !errors.Is(j.err, errOvertaken) {
					r.t.Fatalf("the job has the error %v, although the cut lacks the key a", j.err)
				}
			})
		})
	}
}

func TestCompactionVoidsACutAfterATruncation(t *testing.T) {
	withReplica(t, func(r *soleReplica) {
		r.write("lost", "c", "d", "e", "f", "g", "h", "i", "j")
		r.compact()
		r.epoch++
		truncation := []storage.Truncation{{Log: r.log, Offset: 1, LeaderEpoch: r.epoch}}
		r.dir.TruncateTo(truncation)
		r.must(truncation[0].Err)
		r.write("old", "a", "b")
		task := r.cut(point.Position{})
		r.write("new", "a", "k")
		r.compact()
		j := newJob(r, task)
		defer j.release()
		if !errors.Is(j.err, errOvertaken) {
			r.t.Fatalf("the job has the error %v, although the cut lacks the key a", j.err)
		}
	})
}

func TestAChainThatMissesATombstoneStartsAgain(t *testing.T) {
	withReplica(t, func(r *soleReplica) {
		r.write("value", "a", "b")
		position := r.want(newJob(r, r.cut(point.Position{})), true, 0, 1)
		r.write("value", "c")
		position = r.want(newJob(r, r.cut(position)), false, 2)
		r.write("", "a")
		for _, key := range []string{"d", "e"} {
			r.write("value", key)
			r.compact()
		}
		r.want(newJob(r, r.cut(position)), true, 1, 2, 4, 5)
	})
}

func TestAChainStartsAgainAfterARepairThatTakesPurges(t *testing.T) {
	withReplica(t, func(r *soleReplica) {
		r.write("value", "a", "b")
		r.write("", "a")
		r.write("value", "c")
		position := point.Position{End: 2, Purged: 3} // a purge offset may be higher than necessary
		r.want(newJob(r, r.cut(position)), false, 2, 3)

		f, err := r.files.OpenReadWrite("/data/t-0/00000000000000000002.log")
		r.must(err)
		_, err = f.WriteAt([]byte("corrupt"), record.HeaderSize)
		r.must(errors.Join(err, f.Close()))
		r.log.Suspect(2)
		synctest.Wait()
		second, err := r.dir.ReadCopy(r.log.ID(), 1, 2)
		r.must(err)
		purged := func(_ context.Context, from, to int64) (patch.Copy, error) {
			c := patch.Copy{Next: to, HighWatermark: 4, Compaction: patch.Compaction{CleanPoint: 4, PurgeOffset: 3}}
			if from <= 1 {
				c.Batches = second.Batches
			}
			return c, nil
		}
		r.must(r.log.Repair(r.t.Context(), []patch.Source{purged}))

		position = r.want(newJob(r, r.cut(position)), true, 1, 3)
		position.End = 2
		r.want(newJob(r, r.cut(position)), false, 3)
	})
}

func TestAChainThatDivergesStartsAgain(t *testing.T) {
	withReplica(t, func(r *soleReplica) {
		r.epoch = 3
		r.write("value", "a", "b", "c")
		r.want(newJob(r, r.cut(point.Position{End: 2, LastEpoch: 3})), false, 2)
		r.want(newJob(r, r.cut(point.Position{End: 2, LastEpoch: 2})), true, 0, 1, 2)
		r.want(newJob(r, r.cut(point.Position{End: 4, LastEpoch: 3})), true, 0, 1, 2)
		r.want(newJob(r, r.cut(point.Position{Start: 1, End: 2, LastEpoch: 3})), true, 0, 1, 2)
	})
}

func TestACutKeepsTheTombstonesOfAnUnfinishedRewrite(t *testing.T) {
	withReplica(t, func(r *soleReplica) {
		r.write("value", "a", "b")
		r.lease = tombstoneLease
		cut := newJob(r, r.cut(point.Position{}))
		r.want(cut, true, 0, 1)
		if cut.finish(); r.lease == 0 {
			r.t.Error("the cut has ended the lease")
		}
		rewrite := newJob(r, &backupv1.Task{Rewrite: true})
		rewrite.open()
		r.want(rewrite, true, 0, 1)
		if rewrite.finish(); r.lease != 0 {
			r.t.Error("the finished rewrite has kept the lease")
		}
	})
}
