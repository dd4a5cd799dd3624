package tier

import (
	"errors"
	"log/slog"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/objectstore/storetest"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
	"github.com/chronik-stream/chronik/internal/tier/object"
)

// putObject stores a data object with one chunk for each offset, and returns its entry and its key.
func putObject(t *testing.T, v *view, start, end int64) (manifest.Object, string) {
	builder := object.NewBuilder(start)
	var content []byte
	for offset := start; offset < end; offset++ {
		records := record.NewBuilder()
		records.Add(offset, nil, make([]byte, object.ChunkBytes))
		b, err := records.Build()
		must(t, err)
		b.SetBaseOffset(offset)
		must(t, builder.Add(b))
		content = append(content, b...)
	}
	footer, info := builder.Finish(nil)
	o := manifest.Object{
		Name: v.newName(), Extent: manifest.Extent{Start: start, End: end, Bytes: int64(len(content))}, Size: info.Size, IndexSize: info.FooterSize,
	}
	key := v.id.Key(o.Name, manifest.KindData)
	must(t, v.m.put(t.Context(), key, append(content, footer...)))
	return o, key
}

func commitAll(t *testing.T, v *view, objects ...manifest.Object) {
	root := &manifest.Root{}
	root.Append(objects, []manifest.Epoch{{Epoch: v.epoch}})
	must(t, v.commit(t.Context(), root))
}

func TestSweepsKeepOnlyTheObjectsThatCanFillAGap(t *testing.T) {
	for _, gap := range []string{"none", "missing", "corrupt", "placeholder"} {
		v := viewOf(newLeader(storetest.NewMem()))
		_, truncated := putObject(t, v, 0, 1)
		_, spare := putObject(t, v, 1, 2)
		o, key := putObject(t, v, 1, 2)
		var want []string
		_, abandoned := putObject(t, v, 0, 1)
		content, err := objectstore.ReadAll(t.Context(), v.m.o.Store, spare, manifest.MaxSize)
		must(t, err)
		must(t, v.m.put(t.Context(), spare+manifest.UndecidedSuffix, content))
		for _, marked := range []string{abandoned, v.id.Key(v.newName(), manifest.KindData)} {
			must(t, v.m.put(t.Context(), marked+manifest.AbandonedSuffix, nil))
			if marked != abandoned { // a mark outlasts its object
				want = append(want, marked+manifest.AbandonedSuffix)
			}
		}
		want = append(want, truncated, abandoned)
		switch gap {
		case "none":
			want = append(want, spare, spare+manifest.UndecidedSuffix)
		case "missing":
			must(t, v.m.delete(t.Context(), key))
		case "corrupt":
			must(t, v.m.put(t.Context(), key+manifest.CorruptSuffix, nil))
		case "placeholder":
			o = manifest.NewPlaceholder(v.newName(), 1, 2, 0, 0)
		}
		commitAll(t, v, o)
		slices.Sort(want)
		for _, shards := range []int64{1, 7} {
			var got []string
			w := &sweep{m: v.m, img: v.m.o.Cluster.Image(), needed: func(key string) bool {
				got = append(got, key)
				return true
			}}
			must(t, w.sweepPartition(t.Context(), v.id, shards))
			slices.Sort(got)
			if !slices.Equal(got, want) {
				t.Errorf("%s, in %d shards: the garbage is %q, want %q", gap, shards, got, want)
			}
		}
	}
}

func TestOnlyCorruptChunksAreLost(t *testing.T) {
	store := storetest.NewMem()
	v := viewOf(newLeader(store))
	o, key := putObject(t, v, 0, 5)
	commitAll(t, v, o)
	content, err := objectstore.ReadAll(t.Context(), store, key, o.Size)
	must(t, err)
	content[o.Bytes*3/10] ^= 1
	content[o.Bytes*7/10] ^= 1
	must(t, v.m.put(t.Context(), key, content))
	for range 2 { // before and after the corruption is recorded
		s, err := v.m.survey(t.Context(), v.id, viewOf(v.leader).pointer, v.cluster)
		must(t, err)
		must(t, v.m.scrub(t.Context(), replicaLog{id: v.id}, s, []string{key}, new(atomic.Int64)))
		v.m.ledger.findings[v.id] = &finding{faults: s.faults, localStart: o.End}
		want := []manifest.Extent{{Start: 1, End: 2}, {Start: 3, End: 4}}
		if got := v.m.damageOf(v.m.o.Cluster.Image(), v.id).lost; !slices.Equal(got, want) {
			t.Errorf("the lost offsets are %v, want %v", got, want)
		}
		must(t, v.m.put(t.Context(), key+manifest.CorruptSuffix, nil))
	}
}

func TestAnEmptyStoreInAnotherPlaceNeedsAnAdoption(t *testing.T) {
	const unmounted, mounted = "sda / ext4\n", "sda / ext4\nnas /share nfs\n"
	for name, test := range map[string]struct {
		location, endpoint, mounts string
		emptied, denied            bool
	}{
		"an emptied store": {"file:///share", "", mounted, true, false},
		"a moved store":    {"file:///other", "", mounted, false, false},
		"no mount":         {"file:///share", "", unmounted, true, true},
		"a wrong URL":      {"file:///share/typo", "", mounted, true, true},
		"a new address":    {"file:///share", "https://other", mounted, false, false},
		"a wrong endpoint": {"file:///share", "https://other", mounted, true, true},
	} {
		m := newLeader(storetest.NewMem()).m
		m.o.Location, m.o.Logger = "file:///share", slog.New(slog.DiscardHandler)
		must(t, m.o.FS.MkdirAll("/proc/self"))
		must(t, vfs.ReplaceFile(m.o.FS, "/proc/self/mounts", []byte(mounted)))
		must(t, m.claim(t.Context(), 0))

		m.o.Location, m.o.Endpoint = test.location, test.endpoint
		must(t, vfs.ReplaceFile(m.o.FS, "/proc/self/mounts", []byte(test.mounts)))
		if test.emptied {
			m.o.Store = storetest.NewMem()
		}
		err := m.claim(t.Context(), 0)
		if !test.denied {
			must(t, err)
			continue
		}
		if keys, _ := m.list(t.Context(), ""); !errors.Is(err, errOtherPlace) || m.Owned() || len(keys) > 0 {
			t.Errorf("%s: the claim returned %v, and wrote %q", name, err, keys)
		}
		if adopted, err := m.Adopt(t.Context(), "", false, m.o.Cluster.Submit); !adopted || err != nil {
			t.Errorf("%s: the adoption returned %t, %v", name, adopted, err)
		}
		must(t, m.claim(t.Context(), 0))
	}
}

func TestABrokerThatStartsAcceptsAnEmptyStoreOnlyWithEvidence(t *testing.T) {
	for name, test := range map[string]struct {
		location         string
		recorded, denied bool
		remaining        string // the key of an object that the store still has
	}{
		"an upgrade from 0.4.0":       {location: "file:///share", denied: true},
		"a new broker's own endpoint": {location: "s3://bucket", denied: true},
		"an invisible mount":          {location: "file:///share", recorded: true, denied: true},
		"an emptied bucket":           {location: "s3://bucket", recorded: true},
		"lost owner objects":          {location: "file:///share", remaining: "c/brokers/1"},
	} {
		l := newLeader(storetest.NewMem())
		l.m.o.Location, l.m.o.Logger = test.location, slog.New(slog.DiscardHandler)
		must(t, l.m.claim(t.Context(), 0))
		must(t, commitObjects(t.Context(), viewOf(l), 1))

		o := l.m.o
		o.Store, o.Registerer = storetest.NewMem(), prometheus.NewRegistry()
		if !test.recorded {
			o.FS = vfstest.NewMem()
		}
		m := New(o)
		if test.remaining != "" {
			must(t, m.put(t.Context(), test.remaining, nil))
		}
		if test.denied {
			err := m.claim(t.Context(), 0)
			if keys, _ := m.list(t.Context(), ""); !errors.Is(err, errOtherPlace) || len(keys) > 0 {
				t.Errorf("%s: the claim returned %v, and wrote %q", name, err, keys)
			}
			if adopted, err := m.Adopt(t.Context(), "", false, m.o.Cluster.Submit); !adopted || err != nil {
				t.Errorf("%s: the adoption returned %t, %v", name, adopted, err)
			}
		}
		must(t, m.claim(t.Context(), 0))
	}
}

func TestPlaceholdersNeedTheirFeatureLevel(t *testing.T) {
	l := newLeader(storetest.NewMem())
	l.m.o.Logger = slog.New(slog.DiscardHandler)
	log := newLog(t, l, 0)
	must(t, commitObjects(t.Context(), viewOf(l), manifest.PageObjects+1))
	root, err := l.m.loadManifest(t.Context(), l.id, viewOf(l).pointer)
	must(t, err)
	must(t, l.m.delete(t.Context(), l.id.Key(root.Pages[0].Name, manifest.KindPage)))

	c := l.m.o.Cluster.(*localCluster)
	for _, level := range []int32{1, metadata.LevelKeptPoints} {
		c.img, _ = c.img.Apply(c.img.Index()+1, []*metadata.Record{metadata.FeatureRecord(metadata.BackupVersion, level)})
		v := viewOf(l)
		v.log = log
		v.mendDue.Store(true)
		committed, err := v.mend(t.Context())
		must(t, err)
		if committed != (level == metadata.LevelKeptPoints) || committed != (v.gaps.Load() == nil) {
			t.Errorf("level %d: committed %t, with the gaps %v", level, committed, v.gaps.Load())
		}
	}
}

func TestAnOwnerRenewsATokenWhoseObjectHasLostItsAddress(t *testing.T) {
	for _, owned := range []bool{true, false} {
		m := newLeader(storetest.NewMem()).m
		must(t, m.claim(t.Context(), 0))
		key := ownerKey(m.o.Cluster.Image())
		must(t, m.put(t.Context(), key, []byte(`{"addresses":["i:1"]}`)))
		m.owned.Store(owned)
		err := m.claim(t.Context(), 0)
		if renewed := ownerKey(m.o.Cluster.Image()) != key; renewed != owned || errors.Is(err, errForeign) == owned {
			t.Errorf("owned %t: renewed %t, with the error %v", owned, renewed, err)
		}
	}
}

func TestTrailingBytesLoseNoRecords(t *testing.T) {
	v := viewOf(newLeader(storetest.NewMem()))
	o, key := putObject(t, v, 0, 1)
	commitAll(t, v, o)
	content, err := objectstore.ReadAll(t.Context(), v.m.o.Store, key, o.Size)
	must(t, err)
	must(t, v.m.put(t.Context(), key, append(content, 0)))
	for localStart, faults := range []int{1, 0} { // a replica that has the records replaces the object
		log := newLog(t, v.leader, int64(localStart))
		s, err := v.m.survey(t.Context(), v.id, viewOf(v.leader).pointer, v.cluster)
		must(t, err)
		must(t, v.m.scrub(t.Context(), replicaLog{id: v.id, log: log}, s, nil, new(atomic.Int64)))
		if len(s.faults) != faults {
			t.Errorf("local start %d: the faults are %v", localStart, s.faults)
		}
	}
}

// newLog returns an empty log that starts at an offset.
func newLog(t *testing.T, l *leader, start int64) *storage.Log {
	disk := vfstest.NewMem()
	must(t, disk.MkdirAll("/data"))
	dir, err := storage.OpenDirectory(storage.DirectoryOptions{FS: disk, Path: "/data"})
	must(t, err)
	must(t, dir.Recover(t.Context()))
	log, err := dir.Create(storage.LogID{Topic: "t", TopicID: l.id.Topic}, storage.LogOptions{})
	must(t, err)
	reset := []storage.Truncation{{Log: log, Offset: start, Reset: true, LeaderEpoch: l.epoch}}
	dir.TruncateTo(reset)
	must(t, reset[0].Err)
	return log
}

func TestACorruptObjectYieldsOnlyToSparesWithAllItsReadableRecords(t *testing.T) {
	v := viewOf(newLeader(storetest.NewMem()))
	o, key := putObject(t, v, 0, 4)
	commitAll(t, v, o)
	v = viewOf(v.leader)
	content, err := objectstore.ReadAll(t.Context(), v.m.o.Store, key, o.Size)
	must(t, err)
	content[o.Bytes*3/8] ^= 1 // offset 1
	must(t, v.m.put(t.Context(), key, content))
	first, _ := putObject(t, v, 0, 1)
	last, _ := putObject(t, v, 2, 4)
	for _, spares := range [][]candidate{{v.intact(first)}, {v.intact(last)}, {v.intact(first), v.intact(last)}} {
		all := append(spares, v.corrupt(o))
		must(t, v.demoteSuperseded(t.Context(), all))
		if replaced := heaviestChain(all)[0].Name != o.Name; replaced != (len(spares) == 2) {
			t.Errorf("%d spares: the object is replaced: %t", len(spares), replaced)
		}
	}
}

func TestTheEvidenceForAStrayLogExpires(t *testing.T) {
	l := newLeader(storetest.NewMem())
	must(t, commitObjects(t.Context(), viewOf(l), 1))
	s := storage.StrayLog{ID: storage.LogID{TopicID: l.id.Topic}, Path: "t-0-stray"}
	for age, needed := range map[time.Duration]bool{0: false, strayLifetime: true} {
		l.m.strays.Store(&map[string]strayCheck{s.Path: {verified: time.Now().Add(-age)}})
		if l.m.NeedsStray(s) != needed {
			t.Errorf("%v after the verification, the files are needed: %t", age, !needed)
		}
	}
}
