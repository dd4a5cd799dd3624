package kafkadata

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/storage/producers"
	"github.com/chronik-stream/chronik/internal/storage/txnindex"
)

// migratedMeta is what a broker keeps after a migration from ZooKeeper.
const migratedMeta = "#\n#Mon Jan 05 10:00:00 UTC 2026\nbroker.id=1\ncluster.id=MkU3OEVBNTcwNTJENDM2Qg\nversion=0\n"

func TestBrokerMigratedFromZooKeeper(t *testing.T) {
	f := newFixture(t)
	f.threeSegments()
	f.write(metaName, migratedMeta)
	before := f.tree()
	f.mustImport()
	_, l, stop := f.open(storage.DirectoryOptions{Clean: true})
	f.wantLog(l, wholeLog)
	stop()
	must(Undo(f.fs, f.dirs, UndoOptions{}))
	f.wantTree(before)
}

func TestUnsavedDeletionIsReported(t *testing.T) {
	f := newFixture(t)
	f.threeSegments()
	wantReported := func(want bool) {
		t.Helper()
		findings := f.check(Quick).Findings
		if strings.Contains(fmt.Sprint(findings), "orders-0 below offset 9") != want {
			t.Fatalf("the findings are %v", findings)
		}
	}
	f.write("orders-0/leader-epoch-checkpoint", "0\n1\n1 9\n")
	wantReported(false)
	f.killed(12)
	f.checkpoint(logStartsName, 9)
	wantReported(false)
	f.remove(logStartsName)
	wantReported(true)

	f.mustImport()
	_, l, _ := f.open(storage.DirectoryOptions{Clean: true})
	f.wantLog(l, wholeLog) // Kafka may only have recreated the file of epochs
}

// Kafka does not notice the loss of a transaction index while the segment has its offset index.
func TestLostTransactionIndexBlocksTheImport(t *testing.T) {
	f := newFixture(t)
	f.segment(0, batch(0, inTransaction(10)), batch(2))
	f.segment(4, abortMarker(4, 10), abortMarker(5, 11))
	f.ok(f.check(Full).Findings.Err())
	f.remove(ordersFile(4, txnIndexSuffix))
	_, err := f.tryImport()
	f.wantError(err, "04.log: position 0: offset 4: the transaction index lacks")
	f.remove(ordersFile(0, indexSuffix))
	f.wantBlocking(f.check(Quick), "the transaction index lacks")

	f.checkpoint(logStartsName, 2) // the aborted records are deleted
	f.wantBlocking(f.check(Full))
	f.remove(logStartsName)
	f.removeAll(indexSuffix) // the remedy
	f.wantBlocking(f.check(Full))
}

// The transaction lies in the middle of a segment, which no sample reads.
func TestSignsOfTransactions(t *testing.T) {
	expireProducers := func(f *fixture) {
		f.producers = producers.New()
		f.remove(ordersFile(21, snapshotSuffix))
		f.segment(21, batch(21))
	}
	for name, c := range map[string]struct {
		change func(*fixture)
		depth  Depth
	}{
		"snapshot":         {func(*fixture) {}, Quick},
		"corrupt snapshot": {func(f *fixture) { expireProducers(f); f.write(ordersFile(21, snapshotSuffix), "torn") }, Quick},
		"no snapshot":      {func(f *fixture) { f.removeAll(snapshotSuffix) }, Quick},
		"other index":      {func(f *fixture) { expireProducers(f); f.write(ordersFile(21, txnIndexSuffix), "") }, Quick},
		"sampled batch": {func(f *fixture) {
			expireProducers(f)
			f.write(ordersFile(21, logSuffix), string(batch(21, inTransaction(11))))
		}, Quick},
		"coordinator's topic": {func(f *fixture) {
			expireProducers(f)
			f.metadataSegment(2, kraft.Topic{Name: metadata.TransactionStateTopic, TopicID: kraft.UUID{8}})
		}, Thorough},
		"none": {expireProducers, Full},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			f.segment(0, slices.Concat(batches(0, 4), []record.Batch{batch(4, inTransaction(10)), abortMarker(6, 10)}, batches(7, 21))...)
			f.remove(ordersFile(0, txnIndexSuffix))
			c.change(f)
			f.wantBlocking(f.check(c.depth), "the transaction index lacks")
			if c.depth > Quick {
				f.wantBlocking(f.check(c.depth - 1)) // the shallower check does not read the segment
			}
		})
	}
}

func TestOpenTransactionThatKafkaForgetsBlocksTheImport(t *testing.T) {
	f := newFixture(t)
	f.segment(0, batch(0, inTransaction(10)))
	f.segment(2, batch(2))
	f.removeAll(snapshotSuffix)
	_, err := f.tryImport()
	f.wantError(err, "an open transaction but no producer snapshot")
	f.remove(ordersFile(2, timeIndexSuffix))
	f.wantBlocking(f.check(Quick), "no producer snapshot")

	f.segment(4, abortMarker(4, 10))
	f.removeAll(snapshotSuffix)
	f.wantBlocking(f.check(Quick))
}

// A transaction index has no checksum. After any flipped bit, the import is blocked or has an equivalent index.
func TestEveryBitOfATransactionIndex(t *testing.T) {
	commit := record.NewMarker(10, 0, record.Marker{Commit: true}, firstTime)
	commit.SetFrame(2, 1)
	name := ordersFile(0, txnIndexSuffix)
	for bit := range 2 * 8 * txnindex.EntrySize {
		f := newFixture(t)
		f.segment(0, batch(0, inTransaction(10)), commit, batch(3, inTransaction(10)), batch(5, inTransaction(11)),
			abortMarker(7, 10), abortMarker(8, 11))
		index := []byte(f.read(name))
		want := must(txnindex.Decode(index))
		index[bit/8] ^= 1 << (bit % 8)
		f.write(name, string(index))
		if _, err := f.tryImport(); err != nil {
			f.wantError(err, "delete the log's .index files")
			continue
		}
		got := must(txnindex.Decode([]byte(f.read(name))))
		equivalent := func(got, want txnindex.Entry) bool {
			afterLastMarker := map[int64]int64{10: 3, 11: 0}[want.ProducerID]
			return got.ProducerID == want.ProducerID && got.Last == want.Last && got.Stable <= want.Stable &&
				afterLastMarker <= got.First && got.First <= want.First
		}
		if !slices.EqualFunc(got, want, equivalent) {
			t.Errorf("bit %d: the index is %v, want %v", bit, got, want)
		}
	}
}

func TestFutureTimestampsThatDelayKafkasRetentionAreReported(t *testing.T) {
	b := record.NewBuilder()
	b.LeaderEpoch = 1
	b.Add(1000*firstTime, nil, []byte("in microseconds"))
	future := must(b.Build())
	setting := func(name, value string) func(*fixture) {
		return func(f *fixture) {
			f.metadataSegment(2, kraft.Config{ResourceType: 2, ResourceName: "orders", Name: name, Value: &value})
		}
	}
	for name, c := range map[string]struct {
		change func(*fixture)
		want   bool
	}{
		"sampled":            {func(*fixture) {}, true},
		"scanned":            {func(f *fixture) { f.killed(0) }, true},
		"past":               {func(f *fixture) { f.segment(0, batch(0)) }, false},
		"infinite retention": {setting("retention.ms", "-1"), false},
		"compacted":          {setting("cleanup.policy", "compact"), false},
	} {
		f := newFixture(t)
		f.segment(0, future)
		c.change(f)
		findings := f.check(Quick).Findings
		f.ok(findings.Err())
		if got := slices.ContainsFunc(findings, func(x Finding) bool { return x.Outcome == Kept && x.Subject == "topic orders" }); got != c.want {
			t.Errorf("%s: findings %v", name, findings)
		}
	}
}

func TestRecordsThatKafkaKeptPastTheRetentionBlock(t *testing.T) {
	const day = 24 * 60 * 60 * 1000
	b := record.NewBuilder()
	b.LeaderEpoch = 1
	b.Add(firstTime-10*day, nil, nil) // Kafka was last active at firstTime
	old := must(b.Build())
	for name, c := range map[string]struct {
		retention, watermark, created, written int64
		want                                   bool
	}{
		"overdue":                         {7 * day, 1, 0, firstTime - 10*day, true},
		"copied":                          {7 * day, 1, 0, firstTime + day, true},
		"copied right after the shutdown": {7 * day, 1, firstTime + 9000, firstTime + 9000, true},
		"written during the shutdown":     {7 * day, 1, 0, firstTime + 9000, false},
		"just written":                    {7 * day, 1, 0, firstTime - 1000, false},
		"just expired":                    {10*day - 1000, 1, 0, firstTime - 10*day, false},
		"above the watermark":             {7 * day, 0, 0, firstTime - 10*day, false},
		"not inherited":                   {-1, 1, 0, firstTime - 10*day, false},
	} {
		f := newFixture(t)
		f.segment(0, old)
		f.checkpoint(watermarksName, c.watermark)
		f.ok(f.fs.SetModTime(f.path(ordersFile(0, logSuffix)), time.UnixMilli(c.written)))
		f.ok(f.fs.SetModTime(f.path("orders-0/partition.metadata"), time.UnixMilli(c.created)))
		plan := f.check(Quick)
		plan.CheckRetention(func(string) Retention { return Retention{Millis: c.retention, Bytes: -1} }, 5*time.Minute)
		if err := plan.Findings.Err(); (err != nil) != c.want {
			t.Errorf("%s: got error %v", name, err)
		}
	}
}

func TestRecordsThatKafkaKeptPastTheSizeLimitBlock(t *testing.T) {
	const yesterday = firstTime - 24*60*60*1000 // Kafka was last active at firstTime
	for name, c := range map[string]struct {
		limit, watermark, written, timestamp int64
		want                                 bool
	}{
		"kept":                     {1500, 3, yesterday, yesterday, true},
		"within the limit":         {2500, 3, yesterday, yesterday, false},
		"just written":             {1500, 3, firstTime, yesterday, false},
		"just written, and copied": {1500, 3, 2*firstTime - yesterday, firstTime, false},
		"above the high watermark": {1500, 0, yesterday, yesterday, false},
		"no limit":                 {-1, 3, yesterday, yesterday, false},
	} {
		f := newFixture(t)
		for base := range int64(3) {
			b := record.NewBuilder()
			b.BaseOffset, b.LeaderEpoch = base, 1
			b.Add(c.timestamp, nil, make([]byte, 1000))
			f.segment(base, must(b.Build()))
			f.ok(f.fs.SetModTime(f.path(ordersFile(base, logSuffix)), time.UnixMilli(c.written)))
		}
		f.ok(f.fs.SetModTime(f.path("orders-0/partition.metadata"), time.UnixMilli(yesterday)))
		f.checkpoint(watermarksName, c.watermark)
		plan := f.check(Quick)
		plan.CheckRetention(func(string) Retention { return Retention{Millis: -1, Bytes: c.limit} }, 5*time.Minute)
		if err := plan.Findings.Err(); (err != nil) != c.want {
			t.Errorf("%s: got error %v", name, err)
		}
	}
}
