package objectstore

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/backup/archive"
	"github.com/chronik-stream/chronik/internal/backup/point"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/objectstore/storetest"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/testutil/wait"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
)

const (
	ledgerTopic = "ledger"
	fullScrub   = "remote.storage.scrub.bytes.per.second=1000000000"
	noScrub     = "remote.storage.scrub.bytes.per.second=0"
)

// ledger is a tiered topic with one partition, and one record in each object. It stays on disk by default.
type ledger struct {
	*cluster
	keys []string // of the committed records
	end  int64
}

func newLedgerTopic(c *cluster, replicas int16) *ledger {
	c.CreateTopic(ledgerTopic, 1, replicas, "remote.storage.enable=true", "segment.ms=10")
	return &ledger{cluster: c}
}

func (l *ledger) partition() *metadata.Partition {
	return l.Image().TopicByName(ledgerTopic).Partitions[0]
}

func (l *ledger) id() manifest.Partition {
	return manifest.Partition{Topic: l.Image().TopicByName(ledgerTopic).ID}
}

func (l *ledger) append(records int) {
	l.T.Helper()
	for range records {
		l.keys, l.end = append(l.keys, fmt.Sprint("k", l.end)), l.end+1
		l.Produce(ledgerTopic, 0, l.keys[len(l.keys)-1])
		time.Sleep(20 * time.Millisecond) // passes segment.ms
	}
}

func (l *ledger) appendAborted() {
	l.T.Helper()
	txn := l.begin("aborted")
	l.ProduceWith(txn, ledgerTopic, 0, "aborted")
	time.Sleep(20 * time.Millisecond)
	l.Must(txn.EndTransaction(l.Ctx, kgo.TryAbort))
	l.end += 2
	time.Sleep(time.Second)
}

func (l *ledger) configure(name, value string) {
	l.T.Helper()
	results, err := l.Admin.AlterTopicConfigs(l.Ctx, []kadm.AlterConfig{{Name: name, Value: &value}}, ledgerTopic)
	l.Must(err)
	l.Must(results[0].Err)
}

func (l *ledger) localStart(node int32) int64 {
	return l.Node(node).Node().Replicas().Directories().Log(ledgerTopic, 0).LocalStart()
}

func (l *ledger) awaitUploaded() {
	l.T.Helper()
	l.Await("the upload", func() bool { return l.partition().Tier().End == l.end })
}

func (l *ledger) awaitEvicted(nodes ...int32) {
	l.T.Helper()
	for _, node := range nodes {
		l.Await(fmt.Sprint("local retention on node ", node), func() bool { return l.localStart(node) == l.end })
	}
}

// stored returns the current manifest.
func (l *ledger) stored(s *store) (archive.Tiered, error) {
	return archive.New(s, l.Image().ClusterID()).Tiered(l.Ctx, &point.Log{Topic: l.id().Topic, Tier: l.partition().Tier()})
}

// objectAt returns the key of the data object with an offset.
func (l *ledger) objectAt(s *store, offset int64) string {
	l.T.Helper()
	tiered, err := l.stored(s)
	l.Must(err)
	return tiered.Ranges[slices.IndexFunc(tiered.Ranges, func(r archive.Range) bool { return r.End > offset })].Key
}

// awaitIntact waits until the store has every tiered record.
func (l *ledger) awaitIntact(s *store) {
	l.T.Helper()
	wait.For(l.T, "an intact history", func() error {
		time.Sleep(time.Second)
		tiered, err := l.stored(s)
		if err != nil {
			return err
		}
		for _, err := range archive.New(s, "").Read(l.Ctx, tiered.Ranges, 0, l.end) {
			if err != nil {
				return err
			}
		}
		return nil
	})
}

func (c *cluster) awaitProblem(node int32, text string, reported bool) {
	c.T.Helper()
	wait.For(c.T, "the problems", func() error {
		time.Sleep(200 * time.Millisecond)
		if problems := c.problems(node); strings.Contains(problems, text) != reported {
			return fmt.Errorf("they are %s; want %q: %t", problems, text, reported)
		}
		return nil
	})
}

func (s *store) read(t *testing.T, key string) []byte {
	t.Helper()
	content, err := objectstore.ReadAll(t.Context(), s, key, point.MaxSize)
	testcluster.Must(t, err)
	return content
}

func (s *store) remove(t *testing.T, key string) {
	t.Helper()
	testcluster.Must(t, s.Delete(t.Context(), key))
}

// corrupt keeps the size of the object, unless that is 0.
func (s *store) corrupt(t *testing.T, key string) {
	t.Helper()
	content := s.read(t, key)
	if len(content) == 0 {
		content = []byte{0}
	}
	content[0] ^= 1
	testcluster.Must(t, objectstore.PutBytes(t.Context(), s, key, content))
}

func (s *store) empty(t *testing.T) {
	t.Helper()
	for _, key := range s.keys(t, "") {
		s.remove(t, key)
	}
}

// awaitHealthyPoint waits until the cluster has an intact point that follows the call, and reports no error.
func (w *writer) awaitHealthyPoint() (p metadata.BackupPoint) {
	w.T.Helper()
	wait.For(w.T, "an intact point", func() error {
		p = w.nextPoint(false)
		if faults, status := w.faults(p), w.backupStatus().GetError(); faults != nil || status != "" {
			return fmt.Errorf("the faults are %q, and the status is %q", faults, status)
		}
		return nil
	})
	return p
}

func TestEveryKindOfObjectHealsWhileTheRecordsAreOnDisk(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		w := startWriter(t, 1, fullScrub, "backup.retention.ms=10000")
		l, cluster := newLedgerTopic(w.cluster, 1), w.Image().ClusterID()
		l.append(2)
		l.appendAborted()
		l.append(1)
		l.awaitUploaded()
		w.CreateTopic("plain", 1, 1)
		w.Produce("plain", 0, "a")
		p := w.awaitHealthyPoint()

		last := func(prefix string) string { return slices.Max(w.store.keys(t, prefix)) }
		for _, kind := range []struct {
			name string
			key  func() string
		}{
			{"tiered data", func() string { return l.objectAt(w.store, 2) }},
			{"manifest", func() string { return l.id().Key(l.partition().Tier().Manifest, manifest.KindRoot) }},
			{"backup data", func() string { return w.archive.Ranges(w.log(p, "plain", 0), 0)[0].Key }},
			{"index", func() string { return point.IndexOf(p).Key(cluster, point.KindIndex) }},
			{"root", func() string { return point.RootKey(p) }},
			{"cluster marker", func() string { return last(point.ClustersPrefix) }},
			{"owner", func() string { return last(manifest.ClusterPrefix(cluster) + "owner/") }},
			{"broker marker", func() string { return last(manifest.ClusterPrefix(cluster) + "brokers/") }},
		} {
			for _, harm := range []func(*testing.T, string){w.store.remove, w.store.corrupt} {
				key := kind.key()
				t.Log(kind.name, key)
				original := w.store.read(t, key)
				harm(t, key)
				p = w.awaitHealthyPoint()
				w.awaitProblem(1, "cannot use", false)
				// The old key makes earlier points intact too.
				if kind.name == "tiered data" && !bytes.Equal(w.store.read(t, key), original) {
					t.Errorf("%s has changed", key)
				}
			}
		}

		w.store.empty(t)
		if faults := w.faults(w.nextPoint(false)); faults != nil {
			t.Errorf("the first complete point in an emptied store lacks %q", faults)
		}
		l.configure("local.retention.ms", "1")
		l.awaitEvicted(1)
		w.wantKeys(ledgerTopic, 0, l.keys...)
		w.awaitHealthyPoint()
		w.Kill()
		restored := start(t, setup{store: newStore("own"), from: w.store})
		restored.wantKeys(ledgerTopic, 0, l.keys...)
		restored.wantKeys("plain", 0, "a")
	})
}

func TestPointsReplaceALostBase(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		w := startWriter(t, 1, noScrub, "backup.retention.ms=4000")
		w.CreateTopic("plain", 100, 1)
		for _, harm := range []func(*testing.T, string){w.store.remove, w.store.corrupt} {
			base := &point.Base{}
			wait.For(t, "a base", func() (err error) {
				var records []*kgo.Record
				for partition := range int32(100) {
					records = append(records, &kgo.Record{Topic: "plain", Partition: partition})
				}
				w.Must(w.Kafka.ProduceSync(w.Ctx, records...).FirstErr())
				_, base, err = w.archive.LoadIndex(w.Ctx, point.IndexOf(w.nextPoint(false)))
				if err == nil && base.Name == (point.Name{}) {
					err = fmt.Errorf("the index has none")
				}
				return err
			})
			harm(t, base.Name.Key(w.Image().ClusterID(), point.KindBase))
			w.archive = archive.New(w.store, w.Image().ClusterID()) // forgets the base
			w.awaitHealthyPoint()
		}
	})
}

// Without backups, and without any local record.
func TestALostRootOrPageIsRebuiltFromTheDataObjects(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		w := startWriter(t, 1, noScrub, "backup.enable=false")
		l := newLedgerTopic(w.cluster, 1)
		l.append(manifest.PageObjects + 1)
		l.configure("local.retention.ms", "1")
		l.awaitEvicted(1)
		for _, harm := range []func(*testing.T, string){w.store.remove, w.store.corrupt} {
			for _, level := range []int{0, 1} {
				tiered, err := l.stored(w.store)
				w.Must(err)
				harm(t, tiered.Keys[level])
				l.awaitIntact(w.store)
			}
		}
		l.append(1)
		l.awaitEvicted(1)
		w.wantKeys(ledgerTopic, 0, l.keys...)
	})
}

// No sweep or scrub finds the faults first, and the store forbids overwriting.
func TestLocalRetentionNeverDeletesTheLastCopy(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		w := startWriter(t, 1, "backup.enable=false", "remote.storage.sweep.interval.ms=3600000")
		l := newLedgerTopic(w.cluster, 1)
		l.append(4)
		l.awaitUploaded()
		time.Sleep(5 * time.Second) // for the audit of the new leader
		corrupt := l.objectAt(w.store, 2)
		w.store.remove(t, l.objectAt(w.store, 1))
		w.store.corrupt(t, corrupt)
		w.store.Inject(storetest.Rule{Ops: storetest.Put, Key: corrupt + ".", Mode: storetest.Slow})
		w.store.Inject(storetest.Rule{Ops: storetest.Put, Key: corrupt, Mode: storetest.Fail, Err: objectstore.ErrDenied})
		heal := w.store.Inject(storetest.Rule{Ops: storetest.Put, Key: ".data", Mode: storetest.Fail})
		l.configure("local.retention.ms", "1")
		w.awaitProblem(1, "keeps uploaded segments on disk", true)
		if start := l.localStart(1); start != 1 {
			t.Fatalf("the log starts at offset %d, want the first one that the store lacks", start)
		}
		heal()
		l.awaitEvicted(1)
		w.wantKeys(ledgerTopic, 0, l.keys...)
		w.awaitProblem(1, "object store", false)
	})
}

func TestAFollowerUploadsWhatTheLeaderNoLongerHas(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		w := startWriter(t, 3, "backup.enable=false")
		w.CreateTopic(ledgerTopic, 1, 2, "remote.storage.enable=true")
		l := &ledger{cluster: w.cluster}
		leader := l.partition().Leader
		w.set("log.roll.ms", "10", leader) // the follower has one segment
		w.set("log.local.retention.ms", "1", leader)
		l.append(2)
		l.appendAborted()
		l.append(1)
		l.awaitEvicted(leader)

		w.store.remove(t, l.objectAt(w.store, 2))
		l.awaitIntact(w.store)
		w.store.corrupt(t, l.objectAt(w.store, 1))
		l.awaitIntact(w.store)
		w.store.empty(t)
		l.awaitIntact(w.store)
		w.awaitProblem(leader, "object store", false)
		w.wantKeys(ledgerTopic, 0, l.keys...)
	})
}

func TestALossWithoutACopyNamesItsOffsets(t *testing.T) {
	for name, test := range map[string]struct {
		harm       func(t *testing.T, s *store, object string)
		start, end int64 // of the loss
	}{
		"deleted": {func(t *testing.T, s *store, object string) { s.remove(t, object) }, 1, 2},
		"corrupt": {func(t *testing.T, s *store, object string) { s.corrupt(t, object) }, 1, 2},
		"emptied": {func(t *testing.T, s *store, _ string) { s.empty(t) }, 0, 3},
	} {
		t.Run(name, func(t *testing.T) {
			testcluster.RunLong(t, func(t *testing.T) {
				w := startWriter(t, 1, fullScrub)
				l := newLedgerTopic(w.cluster, 1)
				l.append(3)
				l.configure("local.retention.ms", "1")
				l.awaitEvicted(1)
				l.configure("local.retention.ms", "-2")
				l.append(2)
				l.awaitUploaded()
				w.awaitHealthyPoint()

				test.harm(t, w.store, l.objectAt(w.store, 1))
				offsets := fmt.Sprintf("offsets %d to %d", test.start, test.end-1)
				awaitReports := func() {
					t.Helper()
					w.awaitProblem(1, "at "+offsets, true)
					w.Await("a failing status", func() bool { return strings.Contains(w.backupStatus().GetError(), offsets) })
					if got := w.Node(1).Counter("chronik_tier_lost_offsets"); got != float64(test.end-test.start) {
						t.Errorf("the metric counts %v lost offsets", got)
					}
				}
				awaitReports()
				complete := w.Image().Backup().Complete
				l.append(1)
				if got := w.log(w.nextPoint(true), ledgerTopic, 0); got.End != l.end || got.Stale {
					t.Errorf("the loss keeps new records out of the backup: %+v", got)
				}
				if got := w.Image().Backup().Complete; got != complete {
					t.Errorf("point %d is complete in spite of the loss", got.ID)
				}
				w.set("remote.storage.scrub.bytes.per.second", "0")
				w.nextPoint(true)
				w.Kill()
				restored := start(t, setup{store: newStore("own"), from: w.store, Options: testcluster.Options{
					Properties: map[string]string{"restore.allow.partial": "true"},
				}})
				restored.skipLost(fmt.Sprintf("%s: %d to %d", ledgerTopic, test.start, test.end-1))
				restored.wantKeys(ledgerTopic, 0, slices.Concat(l.keys[:test.start], l.keys[test.end:])...)
				restored.Kill()

				w.StartAll()
				awaitReports()

				results, err := w.Admin.DeleteRecords(w.Ctx, kadm.Offsets{ledgerTopic: {0: {Topic: ledgerTopic, At: test.end}}})
				w.Must(err)
				w.Must(results.Error())
				w.awaitProblem(1, "lost records", false)
				w.awaitHealthyPoint()
				l.configure("local.retention.ms", "1")
				l.awaitEvicted(1)
				w.wantKeys(ledgerTopic, 0, l.keys[test.end:]...)
			})
		})
	}
}

// The operator recovers the data objects of an emptied store, long after the leader has replaced the manifest.
func TestRestoredDataObjectsReturnToTheLog(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		w := startWriter(t, 1, "backup.enable=false")
		l := newLedgerTopic(w.cluster, 1)
		l.append(3)
		l.configure("local.retention.ms", "1")
		l.awaitEvicted(1)
		saved := map[string][]byte{}
		for _, key := range w.storedKeys(".data") {
			saved[key] = w.store.read(t, key)
		}
		w.store.empty(t)
		w.awaitProblem(1, "at offsets 0 to 2", true)
		l.append(1)
		l.awaitEvicted(1)

		heal := w.store.Inject(storetest.Rule{Ops: storetest.Put, Key: ".manifest", Mode: storetest.Fail})
		for key, content := range saved {
			w.Must(objectstore.PutBytes(w.Ctx, w.store, key, content))
		}
		time.Sleep(threeSweeps) // in which nothing refers to them
		heal()
		w.awaitProblem(1, "lost records", false)
		w.wantKeys(ledgerTopic, 0, l.keys...)
	})
}
