// Package corruption corrupts each field of each file in a data directory, and checks that no intact record is lost.
// It runs whole nodes in fake time. "make test" runs a sample, and "make corruption" the whole sweep.
package corruption

import (
	"cmp"
	"os"
	"path"
	"slices"
	"testing"

	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
)

// stop is how the cluster stops before the fault.
type stop string

const (
	shutdown  stop = "shutdown"
	powerLoss stop = "power-loss"
)

// A role is the place of the victim, node 1, before and after the reassignment.
type role struct {
	name          string
	before, after []int32
}

var roles = []role{
	{"leader", []int32{1, 2, 3}, []int32{1, 2, 4}},
	{"follower", []int32{2, 1, 3}, []int32{2, 1, 4}},
	{"single", []int32{1}, []int32{2}},
}

func (r role) single() bool { return len(r.before) == 1 }

type fault struct {
	name  string
	apply func(*trial)
}

// A row is one trial of the sweep.
type row struct {
	kind  kind
	fault fault
	role  role
	stop  stop
}

func (r row) String() string {
	return path.Join(cmp.Or(r.kind.name, path.Base(r.kind.glob)), r.fault.name, r.role.name, string(r.stop))
}

func (k kind) faults() []fault {
	edit := func(name string, change func([]byte) []byte) fault {
		return fault{name, func(t *trial) { t.write(t.target(), change(t.read(t.target()))) }}
	}
	faults := []fault{
		{"deleted", func(t *trial) { testcluster.Must(t, t.victim.Files().Remove(t.target())) }},
		edit("emptied", func([]byte) []byte { return nil }),
		edit("sector-zeroed", func(p []byte) []byte { // the first sector of the middle block
			block := p[used(p)/2/4096*4096:]
			clear(block[:min(512, len(block))])
			return p
		}),
		edit("halved", func(p []byte) []byte { return p[:used(p)/2] }),
		edit("shortened", func(p []byte) []byte { return p[:max(0, used(p)-2)] }),
	}
	for _, f := range k.fields {
		flip := func(name string, change func(value []byte)) fault {
			return fault{f.name + name, func(t *trial) {
				file := t.read(t.target())
				value := f.in(file)
				if value == nil {
					t.Fatalf("%s lacks the field %s", t.target(), f.name)
				}
				change(value)
				t.write(t.target(), file)
			}}
		}
		faults = append(faults, flip("-low", func(v []byte) { v[len(v)-1] ^= 1 }), flip("-high", func(v []byte) { v[0] ^= 4 }))
	}
	return faults
}

func allRows() (rows []row) {
	add := func(k kind, faults ...fault) {
		for _, f := range faults {
			for _, r := range roles {
				for _, s := range []stop{shutdown, powerLoss} {
					if cmp.Or(k.onlyAfter, s) == s && (!k.replicated || !r.single()) {
						rows = append(rows, row{k, f, r, s})
					}
				}
			}
		}
	}
	for _, k := range kinds {
		add(k, k.faults()...)
	}
	// These nodes keep raft.db in memory. The tests of internal/raftstore corrupt the pages of real files.
	add(kind{name: "raft.db", identity: true},
		fault{"deleted", func(t *trial) { t.victim.LoseRaftStore() }},
		fault{"entry", func(t *trial) { t.victim.CorruptRaftEntry(t.lastEntry) }})
	return rows
}

// sample has a row for each way in which a node recovers.
var sample = []string{
	"shared.wal/emptied/leader/power-loss",
	"shared.wal/halved/single/power-loss",
	"shared.wal.checkpoint/deleted/single/power-loss",
	"partition.metadata/topic-id-high/single/power-loss",
	"leader-epoch-checkpoint/next-epoch-high/leader/shutdown",
	"recovery-point/deleted/follower/power-loss",
	"txnindex/producer-id-low/single/shutdown",
	"meta.properties/node.id-low/follower/shutdown",
	"active-segment/deleted/single/power-loss",
	"active-segment/leader-epoch-low/single/power-loss",
	"sealed-segment/base-offset-low/leader/shutdown",
	"compacted-segment/records-low/single/shutdown",
	"raft.db/deleted/single/shutdown",
}

func TestSweep(t *testing.T) {
	testcluster.SkipShort(t)
	rows := allRows()
	if os.Getenv("TEST_SWEEP") == "" {
		if rows = slices.DeleteFunc(rows, func(r row) bool { return !slices.Contains(sample, r.String()) }); len(rows) != len(sample) {
			t.Fatalf("only these rows of the sample exist: %v", rows)
		}
	}
	for _, r := range rows {
		t.Run(r.String(), func(t *testing.T) { testcluster.Run(t, r.run) })
	}
}

func (r row) run(test *testing.T) {
	t := newTrial(test, r)
	defer t.close()
	t.fill()
	t.stopCluster()
	t.checkKindsAreKnown()
	r.fault.apply(t)
	intact := t.valuesOnDisk()

	err := t.start()
	if err != nil && r.kind.identity && !r.role.single() {
		t.victim.Kill()
		t.victim.LoseDisk()
		err = t.start()
	}
	started := err == nil
	if started {
		err = t.moveAndVerify()
	}
	switch {
	case err == nil:
	case r.role.single() && r.kind.identity && !started:
		t.checkKept(intact)
	case r.role.single() && r.kind.records && started:
		t.checkReported(err)
		t.checkKept(intact)
		t.acceptLoss(intact)
	default:
		t.Fatal(err)
	}
}
