package balancer

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/chronik-stream/chronik/internal/controller/planner"
	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// Partitions and disks keep growing after a plan is made, so the balancer supervises the copies in progress.

const (
	// reviewInterval is the interval between two measurements of the copies.
	reviewInterval = time.Second
	// progressWindow is how long a node's copies may all make no progress before the node counts as lagging.
	progressWindow = 30 * time.Second
)

// replicaCopy is a replica that a reassignment is adding, and that is not in sync yet.
type replicaCopy struct {
	partition
	node int32
}

// remaining returns the bytes that a copy still lacks.
func (u usage) remaining(c replicaCopy) int64 {
	return u.size(c.topic, c.Partition) - u.log(c.node, c.topic.ID, c.Index)
}

// measureCopies measures the volumes, and the partitions that are being copied.
func (b *Balancer) measureCopies(ctx context.Context, img *metadata.Image, now activity) usage {
	req := &clusterv1.DiskUsageRequest{}
	for _, copies := range now.copying {
		for _, c := range copies {
			req.Partitions = append(req.Partitions, &clusterv1.DiskUsageRequest_Partition{TopicId: c.topic.ID[:], Index: c.Index})
		}
	}
	return b.measure(ctx, img, req)
}

// headroom has the bytes that each node can accept beyond its copies in progress. It omits disks of unknown size.
type headroom map[int32]int64

func headroomOf(now activity, u usage) headroom {
	room := headroom{}
	for node, n := range u {
		if n.volume.GetCapacity() > 0 {
			room[node] = n.volume.GetFree() - n.reserve()
			for _, c := range now.copying[node] {
				room.take(node, u.remaining(c))
			}
		}
	}
	return room
}

// reserve returns the bytes that plans leave free on a node's disk.
func (n nodeUsage) reserve() int64 { return reserveOf(n.volume.GetCapacity()) }

func reserveOf(capacity int64) int64 { return capacity - planner.HardLimit(capacity) }

func (h headroom) take(node int32, size int64) {
	if _, known := h[node]; known {
		h[node] -= size
	}
}

func (h headroom) fits(node int32, size int64) bool {
	room, known := h[node]
	return !known || size <= room
}

// review measures the copies, and cancels those that would fill their destination. It reports whether it has
// canceled any, which outdates the image and the plan.
func (b *Balancer) review(ctx context.Context, img *metadata.Image, now activity) (canceled bool, err error) {
	if time.Since(b.reviewed) < reviewInterval {
		return false, nil
	}
	u := b.measureCopies(ctx, img, now)
	b.reviewed, b.room = time.Now(), headroomOf(now, u)
	b.progress.Store(b.progress.Load().next(now, u))
	b.reviewedWork.Store(b.report(img, now, b.plan.Load(), u).allWork())
	excess := overflowing(img, now, u)
	requests := make([]*clusterv1.AlterPartitionReassignments_Topic, len(excess))
	for i, c := range excess {
		requests[i] = c.reassignment(nil)
	}
	results, err := b.reassign(ctx, requests)
	for i, result := range results {
		if c := excess[i]; int16(result.GetCode()) == metadata.CodeNone {
			b.opts.Logger.Warn("canceled partition move: destination has too little disk space",
				"topic", c.topic.Name, "partition", c.Index, "destination", c.node, "remaining_bytes", u.remaining(c))
			canceled = true
		}
	}
	return canceled, err
}

// overflowing returns the balancer's copies that must be canceled so that the others fit. Copies may use a quarter
// of the reserve. Otherwise a move that barely fits would be started and canceled repeatedly.
func overflowing(img *metadata.Image, now activity, u usage) (excess []replicaCopy) {
	room := headroomOf(now, u)
	for _, b := range img.Brokers() {
		full := b.Storage == clusterv1.Storage_STORAGE_FULL // possibly with free bytes, but without inodes
		largestFirst := slices.SortedStableFunc(slices.Values(now.copying[b.ID]), func(x, y replicaCopy) int {
			return cmp.Compare(u.remaining(y), u.remaining(x))
		})
		for _, c := range largestFirst {
			if c.Balancing && (full || room[b.ID] < -u[b.ID].reserve()/4 || u.fitsNoDisk(c)) {
				excess = append(excess, c)
				room.take(b.ID, -u.remaining(c))
			}
		}
	}
	return excess
}

// diskOf returns the index of a copy's disk among the several of its node, or -1.
func (u usage) diskOf(c replicaCopy) int {
	dir, _ := c.Directory(c.node)
	return slices.IndexFunc(u[c.node].volume.GetDisks(), func(d *clusterv1.DiskUsageResponse_Disk) bool {
		return slices.ContainsFunc(d.GetDirectoryIds(), func(id []byte) bool { return slices.Equal(id, dir[:]) })
	})
}

// disksOf returns planner.Partition.Disks for some replicas of a partition.
func (u usage) disksOf(p partition, replicas []int32) (disks []int) {
	if !slices.ContainsFunc(replicas, func(node int32) bool { return len(u[node].volume.GetDisks()) > 0 }) {
		return nil
	}
	for _, node := range replicas {
		disks = append(disks, u.diskOf(replicaCopy{p, node}))
	}
	return disks
}

// disks describes a node's several disks after some copies have finished.
func (u usage) disks(node int32, copies []replicaCopy) (disks planner.Disks) {
	for _, d := range u[node].volume.GetDisks() {
		disks = append(disks, planner.Disk{
			Used: d.GetCapacity() - d.GetFree(), Capacity: d.GetCapacity(), Cordoned: d.GetCordoned(), Exhausted: d.GetExhausted(),
		})
	}
	for _, c := range copies {
		if at := u.diskOf(c); at >= 0 && u.remaining(c) <= disks[at].Room() {
			disks[at].Used += u.remaining(c)
		} else { // the node has yet to place or move the log
			disks.Take(u.remaining(c))
		}
	}
	return disks
}

// fitsNoDisk reports whether a copy would fill its disk, and the node has no other disk to move it to.
func (u usage) fitsNoDisk(c replicaCopy) bool {
	at := u.diskOf(c)
	if at < 0 {
		return false
	}
	disks := u.disks(c.node, nil)
	return u.remaining(c) > disks[at].Room()+reserveOf(disks[at].Capacity)/4 && !disks.Fit(u.size(c.topic, c.Partition))
}

// progress is an immutable record of how the copies advance.
type progress struct {
	since     time.Time
	remaining map[copyKey]int64 // bytes left to copy at the time in since
	// lagging has the nodes on which no copy has advanced. A node's copies share its copy rate, so a single one
	// may have to wait.
	lagging map[int32]bool
}

type copyKey struct {
	topic       metadata.ID
	index, node int32
}

func (c replicaCopy) key() copyKey { return copyKey{c.topic.ID, c.Index, c.node} }

// next returns the progress after another measurement.
func (p *progress) next(now activity, u usage) *progress {
	advanced := func(c replicaCopy) bool {
		before, known := p.remaining[c.key()]
		return !known || u.remaining(c) < before
	}
	elapsed := time.Since(p.since) >= progressWindow
	n := &progress{since: time.Now(), remaining: map[copyKey]int64{}, lagging: map[int32]bool{}}
	for node, copies := range now.copying {
		n.lagging[node] = (elapsed || p.lagging[node]) && !slices.ContainsFunc(copies, advanced)
		for _, c := range copies {
			n.remaining[c.key()] = u.remaining(c)
		}
	}
	if !elapsed && len(p.remaining) > 0 {
		n.since, n.remaining = p.since, p.remaining
	}
	return n
}
