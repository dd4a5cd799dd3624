package metadata

import (
	"slices"

	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// DirectoryState is the state of the disk of one data directory.
type DirectoryState struct {
	ID      ID
	Storage clusterv1.Storage
}

// HasDirectories reports whether the cluster has reached LevelDirectories.
func (i *Image) HasDirectories() bool { return i.FeatureLevel(StorageVersion) >= LevelDirectories }

// HasSeveralDirectories reports whether the broker has registered as a node with several data directories.
func (b *Broker) HasSeveralDirectories() bool { return b.MetadataDirectory != ID{} }

// Identity returns the directory that has the node's identity, or zero if that is unknown.
func (b *Broker) Identity() ID {
	if len(b.Directories) == 1 {
		return b.Directories[0]
	}
	return b.MetadataDirectory
}

// Offline reports whether a directory of a broker with several has failed or is missing.
func (b *Broker) Offline(dir ID) bool {
	return b.HasSeveralDirectories() && dir != LostDirectory && !b.Online(dir)
}

// Live reports whether a broker is registered and unfenced, and a directory of it is not offline. The replicas in an offline
// directory are as unreachable as those of a fenced broker, so nothing should wait for them.
func (i *Image) Live(broker int32, dir ID) bool {
	b := i.Broker(broker)
	return b != nil && !b.Fenced && !b.Offline(dir)
}

// storageAt returns the state of the disk of one directory, apart from Broker.Storage.
func (b *Broker) storageAt(dir ID) clusterv1.Storage {
	if i := slices.IndexFunc(b.Impaired, func(s DirectoryState) bool { return s.ID == dir }); i >= 0 {
		return b.Impaired[i].Storage
	}
	return clusterv1.Storage_STORAGE_UNSPECIFIED
}

// SoundFor is Sound for the disk with the broker's replica of a partition.
func (b *Broker) SoundFor(p *Partition) bool {
	dir, _ := p.Directory(b.ID)
	return b.Sound() && b.storageAt(dir) == clusterv1.Storage_STORAGE_UNSPECIFIED
}

// KeepsUpAt is KeepsUp for the disk of one directory.
func (b *Broker) KeepsUpAt(dir ID) bool { return b.KeepsUp() && keepsUp(b.storageAt(dir)) }

func keepsUp(s clusterv1.Storage) bool {
	return s != clusterv1.Storage_STORAGE_SUSPECT && s != clusterv1.Storage_STORAGE_FULL
}

// LastCopy reports whether no other broker is known to have every committed record of the partition.
func (p *Partition) LastCopy(broker int32) bool {
	complete := slices.Concat(p.ISR, p.ELR)
	if len(complete) == 0 {
		complete = p.LastKnownELR
	}
	return !slices.ContainsFunc(complete, func(b int32) bool { return b != broker })
}

// LastAvailableCopy reports whether a broker may have the only copy of some committed records. Unlike LastCopy, it also
// does if the broker has them all, and the other complete replicas are on fenced brokers or in offline directories.
func (p *Partition) LastAvailableCopy(img *Image, broker int32) bool {
	complete := slices.Concat(p.ISR, p.ELR)
	return p.LastCopy(broker) || slices.Contains(complete, broker) && !slices.ContainsFunc(complete, func(b int32) bool {
		dir, _ := p.Directory(b)
		return b != broker && img.Live(b, dir)
	})
}

// SoleReplica reports whether a broker has the only replica of the partition. That includes the only target of a
// reassignment that cannot finish because the ISR is empty, if no other replica is available or known to have more records.
func (p *Partition) SoleReplica(img *Image, broker int32) bool {
	if len(p.Adding) > 0 || !slices.Equal(p.Target(), []int32{broker}) {
		return false
	}
	if len(p.Removing) == 0 {
		return true
	}
	return len(p.ISR) == 0 && p.LastAvailableCopy(img, broker) && !slices.ContainsFunc(p.Removing, func(id int32) bool {
		dir, _ := p.Directory(id)
		b := img.Broker(id)
		return b != nil && b.Online(dir) && (!b.Fenced || slices.Contains(p.ELR, id))
	})
}

// OldDisksCaveat returns a sentence to append to the advice to bring back a node's disks, or "" if the cluster was never recovered
// from quorum loss. The metadata does not show whether a node has rejoined since.
func (i *Image) OldDisksCaveat() string {
	if i.Generation() <= 1 {
		return ""
	}
	return ". A disk that was left out of the cluster's recovery from quorum loss cannot be used again"
}
