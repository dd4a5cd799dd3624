package metadata

import clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"

// Access says who may read and write a partition. It changes only with the leader epoch.
type Access uint8

const (
	// AccessOpen is the access of an ordinary partition.
	AccessOpen Access = iota
	// AccessFilling means that the leader is downloading the log from a backup.
	AccessFilling
	// AccessReadOnly means that the leader appends the batches of another cluster.
	AccessReadOnly
	// AccessSealing means that the copy has ended, and the leader is aborting the transactions that are still open.
	AccessSealing
	// AccessTruncating means that each replica is removing the records that the partition's new source lacks.
	AccessTruncating
)

// Access returns the partition's access. A mirrored partition that is being restored is filled first.
func (p *Partition) Access() Access {
	if p.Restoring {
		return AccessFilling
	}
	switch p.mirror.GetPhase() {
	case clusterv1.MirrorPhase_MIRROR_PHASE_OPEN:
		return AccessOpen
	case clusterv1.MirrorPhase_MIRROR_PHASE_SEALING:
		return AccessSealing
	case clusterv1.MirrorPhase_MIRROR_PHASE_TRUNCATING:
		return AccessTruncating
	default:
		return AccessReadOnly
	}
}

// ServesReads reports whether clients may read. Followers always may.
func (a Access) ServesReads() bool { return a != AccessFilling && a != AccessTruncating }

// AcceptsWrites reports whether clients may write.
func (a Access) AcceptsWrites() bool { return a == AccessOpen }

// KeepsForeignEpochs reports whether the log accepts the batches of another log with their leader epochs. Its leader
// then starts no epoch in it.
func (a Access) KeepsForeignEpochs() bool { return a != AccessOpen && a != AccessSealing }
