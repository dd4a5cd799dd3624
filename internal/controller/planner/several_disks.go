package planner

import (
	"math"
	"slices"
)

// Disk is one of several disks of a node. The node's limits apply to each of them in proportion.
type Disk struct {
	Used, Capacity int64
	// Leaving is the part of Used that moves to other nodes. It is no room for new replicas, whose copies may run first.
	Leaving int64
	// Cordoned disks get no replicas, and are not a part of the node's Used and Capacity.
	Cordoned bool
	// Exhausted disks get no replicas either, because of a limit that Used does not show.
	Exhausted bool
}

// Room returns the bytes that the disk has left below its HardLimit.
func (d *Disk) Room() int64 { return HardLimit(d.Capacity) - d.Used }

func (d *Disk) limit(share float64) int64 {
	return min(int64(math.Round(share*float64(d.Capacity))), HardLimit(d.Capacity))
}

// excess returns the bytes above a share of the disk that no move takes away.
func (d *Disk) excess(share float64) int64 { return d.Used - d.Leaving - d.limit(share) }

// Disks is empty for a node with one disk.
type Disks []Disk

// Fit reports whether one of the disks has room for a whole replica.
func (ds Disks) Fit(size int64) bool { return ds.fit(size, 1) }

func (ds Disks) fit(size int64, share float64) bool {
	d := ds.roomiest(share)
	return len(ds) == 0 || size == 0 || d != nil && d.Used+size <= d.limit(share)
}

// Take adds a replica to the disk with the most room, which the node would choose too.
func (ds Disks) Take(size int64) {
	if d := ds.roomiest(1); d != nil {
		d.Used += size
	}
}

// roomiest returns the disk that can receive the most bytes below a share of its capacity, or nil.
func (ds Disks) roomiest(share float64) (best *Disk) {
	for i := range ds {
		if d := &ds[i]; !d.Cordoned && !d.Exhausted && (best == nil || d.limit(share)-d.Used > best.limit(share)-best.Used) {
			best = d
		}
	}
	return best
}

// absorbable returns how many bytes of some replicas fit on the disks below a share of their capacities.
func (ds Disks) absorbable(replicas []*partition, share float64) (bytes int64) {
	ds = slices.Clone(ds)
	for _, p := range replicas {
		if d := ds.roomiest(share); d != nil && d.Used+p.Size <= d.limit(share) {
			d.Used += p.Size
			bytes += p.Size
		}
	}
	return bytes
}

// diskOf returns the disk of a replica. It returns nil if that is unknown, or if the plan has moved the replica.
func (n *node) diskOf(p *partition) *Disk {
	if slot := slices.Index(p.Replicas, n.ID); slot >= 0 && len(n.Disks) > 0 && p.Disks != nil && p.Disks[slot] >= 0 {
		return &n.Disks[p.Disks[slot]]
	}
	return nil
}

// release subtracts a replica that leaves the node from its usage.
func (n *node) release(p *partition) {
	d := n.diskOf(p)
	n.Release(d, p.Size)
	if d != nil {
		p.Disks[slices.Index(p.Replicas, n.ID)] = -1
	}
}

// Release records that some bytes leave the node from a disk, which is nil if it is unknown.
func (n *Node) Release(d *Disk, bytes int64) {
	if d != nil {
		d.Leaving += bytes
	}
	if d == nil || !d.Cordoned {
		n.Used -= bytes
	}
}

// relieveOneOfSeveral moves replicas off a disk that is near its limit, unless its node can relieve it by moves between its disks.
func (s *state) relieveOneOfSeveral(from int32, d *Disk) bool {
	src := &s.nodes[from]
	fill, high := src.shareOf(src.fill), src.shareOf(src.high)
	if d.excess(high) <= 0 {
		return false
	}
	replicas := s.largestFirst(from, func(other *Disk) bool { return other == d })
	return src.Disks.absorbable(replicas, high) < d.excess(high) && s.shed(from, replicas, func() bool { return d.excess(fill) <= 0 })
}
