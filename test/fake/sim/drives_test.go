package sim

import (
	"context"
	"fmt"
	"os"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
)

// drivesOf returns how many data directories each node of a seed has besides its first one.
func drivesOf(seed uint64) int {
	if os.Getenv("TEST_DRIVES") == "1" || seed > defaultSeeds && seed%5 < 2 {
		return 2
	}
	return 0
}

// None of the default seeds has several directories.
func TestAScheduleWithDrives(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) { schedule(t, 6, 15*time.Second) })
}

// driveFaults replace workloadFaults, some of which assume that a node has one disk.
var driveFaults = []faultKind{
	{4, false, (*plan).move, nil},
	{6, false, (*plan).corrupt, nil},
	{3, true, (*plan).awayPastRetention, nil},
	{8, false, (*plan).failDrive, nil},
	{4, false, (*plan).stallDrive, nil},
	{8, false, (*plan).unmountDrive, nil},
	{8, false, (*plan).replaceDrive, nil},
}

// drives is the state of the faults of a schedule with several data directories.
type drives struct {
	replaceable *testcluster.Node // the only node whose drives are replaced; nil if none is
	unmounted   map[*testcluster.Drive]string
	failures    map[*testcluster.Node]int
	// How often a drive was taken offline or replaced, and a move was requested.
	failed, replaced, moves int
}

func newDrives() *drives {
	return &drives{unmounted: map[*testcluster.Drive]string{}, failures: map[*testcluster.Node]int{}}
}

// repairDrives mounts and heals all drives. A node whose drives have failed repeatedly is restarted, because it would
// wait for up to two minutes.
func (p *plan) repairDrives() {
	for drive, path := range p.drives.unmounted {
		drive.Mount(path)
	}
	clear(p.drives.unmounted)
	for _, n := range p.c.Nodes {
		for i := range 2 {
			n.Drive(testcluster.DrivePath(i + 1)).Heal()
		}
		if p.drives.failures[n] > 1 {
			p.damaged[n] = time.Now()
		}
	}
}

// driveFault draws a drive of a node. If that is unmounted, the event mounts it instead.
func (p *plan) driveFault(a *testcluster.Node, what string, do func(drive *testcluster.Drive, path string)) event {
	path := testcluster.DrivePath(1 + p.rng.IntN(2))
	drive := a.Drive(path)
	if drive == nil {
		return event{fmt.Sprintf("mount the drives of %s again", a.Name), func() {
			for drive, path := range p.drives.unmounted {
				if drive.Node() == a {
					drive.Mount(path)
					delete(p.drives.unmounted, drive)
				}
			}
		}}
	}
	return event{fmt.Sprintf("%s of %s %s", path, a.Name, what), func() {
		p.w.Unflushed(a.ID)
		p.drives.failures[a]++
		p.drives.failed++
		do(drive, path)
	}}
}

func (p *plan) failDrive(a *testcluster.Node) event {
	d := time.Duration(500+p.rng.IntN(4000)) * time.Millisecond
	rule := vfstest.Rule{Err: syscall.EIO, Short: -1, After: p.rng.IntN(20)}
	return p.driveFault(a, fmt.Sprint("fails for ", d), func(drive *testcluster.Drive, _ string) {
		time.AfterFunc(d, drive.Faults().Inject(rule).Heal)
		if p.damaged[a].IsZero() { // the errors may end before the directory is taken offline
			p.damaged[a] = time.Now().Add(10 * time.Second)
		}
	})
}

func (p *plan) stallDrive(a *testcluster.Node) event {
	d := time.Duration(500+p.rng.IntN(14_000)) * time.Millisecond
	return p.driveFault(a, fmt.Sprint("stalls for ", d), func(drive *testcluster.Drive, _ string) {
		stall := drive.Faults().Inject(vfstest.Rule{Ops: vfstest.OpSync | vfstest.OpSyncDir | vfstest.OpSyncVolume, Stall: true})
		time.AfterFunc(d, stall.Heal)
	})
}

func (p *plan) unmountDrive(a *testcluster.Node) event {
	return p.driveFault(a, "is unmounted", func(drive *testcluster.Drive, path string) {
		drive.Unmount()
		p.drives.unmounted[drive] = path
	})
}

// replaceDrive mounts an empty drive. It is always on the same node, because records may be lost if several do that.
func (p *plan) replaceDrive(*testcluster.Node) event {
	n := p.drives.replaceable
	if n == nil || !n.Ready() || !fullyReplicated(p.c.Image()) {
		return event{"nothing", func() {}}
	}
	return p.driveFault(n, "is replaced", func(_ *testcluster.Drive, path string) {
		n.NewDrive().Mount(path)
		p.drives.replaced++
	})
}

// moveBetweenDrives now and then asks a node to move a replica of any topic to another directory.
func (p *plan) moveBetweenDrives() {
	if p.drives == nil || p.rng.IntN(4) > 0 {
		return
	}
	n := p.c.Nodes[p.rng.IntN(len(p.c.Nodes))]
	if !n.Ready() {
		return
	}
	type replica struct {
		topic string
		index int32
	}
	var replicas []replica
	for t, state := range n.Node().Image().BrokerPartitions(n.ID, metadata.RoleReplica) {
		replicas = append(replicas, replica{t.Name, state.Index})
	}
	if len(replicas) == 0 {
		return
	}
	r := replicas[p.rng.IntN(len(replicas))]
	request := kadm.AlterReplicaLogDirsReq{testcluster.DrivePath(p.rng.IntN(3)): {r.topic: {r.index: {}}}}
	p.drives.moves++
	p.mover.ask(func(ctx context.Context, a *kadm.Client) { _, _ = a.AlterBrokerReplicaLogDirs(ctx, n.ID, request) })
}

// checkDrives demands that all directories are online, and that no partition has two logs on a node.
func (p *plan) checkDrives(t *testing.T, events *timeline) {
	if p.drives == nil {
		return
	}
	events.add(fmt.Sprintf("%d faults of drives, %d replacements, %d requested moves", p.drives.failed, p.drives.replaced, p.drives.moves))
	for began := time.Now(); ; time.Sleep(100 * time.Millisecond) {
		wrong := slices.IndexFunc(p.c.Nodes, func(n *testcluster.Node) bool {
			dirs := n.Node().Replicas().Directories()
			for _, log := range dirs.Logs() {
				if len(dirs.Copies(log.ID().Topic, log.ID().Partition)) != 1 {
					return true
				}
			}
			return len(dirs.All()) != 3 || len(dirs.Offline()) > 0
		})
		if wrong < 0 {
			return
		}
		if time.Since(began) > writableWithin {
			t.Errorf("%s has an offline directory, or two logs of a partition", p.c.Nodes[wrong].Name)
			return
		}
	}
}
