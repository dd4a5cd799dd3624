package controller

import (
	"bytes"
	"slices"

	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	metadatav1 "github.com/chronik-stream/chronik/proto/metadata/v1"
)

// setDirectories records which data directories of a running broker are online, and which of them are slow or nearly
// full. The replicas in a directory that is no longer listed are offline until it is listed again.
// Repeating the command completes the elections that did not fit into an earlier entry.
func (d *decision) setDirectories(c *clusterv1.SetDirectories) (*clusterv1.Answer, *metadata.Error) {
	old, err := d.registered(c.GetBrokerId(), c.GetBrokerEpoch())
	if err != nil {
		return nil, err
	}
	if err := d.img.RequireFeature("several data directories", metadata.StorageVersion, metadata.LevelDirectories); err != nil {
		return nil, err
	}
	b := *old
	b.Impaired, b.Cordoned = nil, c.GetCordoned()
	var ids [][]byte
	for _, s := range c.GetDirectories() {
		ids = append(ids, s.GetId())
		if id, _ := toID(s.GetId()); s.GetStorage() != clusterv1.Storage_STORAGE_UNSPECIFIED {
			b.Impaired = append(b.Impaired, metadata.DirectoryState{ID: id, Storage: s.GetStorage()})
		}
	}
	var why string
	if b.Directories, why = d.directories(b.ID, ids); why != "" {
		return nil, metadata.Errorf(metadata.CodeInvalidRequest, "cannot change the data directories of broker %d: %s", b.ID, why)
	}
	b.MetadataDirectory, _ = toID(ids[0])
	slices.SortFunc(b.Impaired, func(x, y metadata.DirectoryState) int { return bytes.Compare(x.ID[:], y.ID[:]) })
	if !sameRegistration(old, &b) || !slices.Equal(old.Impaired, b.Impaired) {
		d.emitAndApply(metadata.BrokerRecord(&b))
	}
	d.electAll(b.ID, metadata.RoleReplica)
	return d.ok(), nil
}

// assignDirectories records the data directory in which a broker has stored each of the listed replicas. If the
// broker later registers without that directory, the replica is lost.
func (d *decision) assignDirectories(c *clusterv1.AssignDirectories) (*clusterv1.Answer, *metadata.Error) {
	b, err := d.registered(c.GetBrokerId(), c.GetBrokerEpoch())
	if err != nil {
		return nil, err
	}
	response := &clusterv1.AssignDirectoriesAnswer{}
	for _, a := range c.GetAssignments() {
		r, err := d.assignDirectory(b, a)
		if err != nil {
			response.Refused = append(response.Refused, &clusterv1.AssignDirectoriesAnswer_Refused{
				TopicId: a.GetTopicId(), Partition: a.GetPartition(), Code: int32(err.Code), Message: err.Message,
			})
		}
		if r != nil {
			if !d.fits(r) {
				break
			}
			d.emitAndApply(r)
		}
	}
	return &clusterv1.Answer{More: d.more, Kind: &clusterv1.Answer_AssignDirectories{AssignDirectories: response}}, nil
}

// assignDirectory returns the record that assigns b's replica of one partition to a directory, or nil if nothing
// changes. For a paused replica, it returns a record that starts a leader epoch even if it rejects the directory,
// because the broker reopens the log only in a new epoch.
func (d *decision) assignDirectory(b *metadata.Broker, a *clusterv1.AssignDirectories_Assignment) (*metadatav1.Record, *metadata.Error) {
	topic, _ := toID(a.GetTopicId())
	t := d.img.TopicByID(topic)
	if t == nil {
		return nil, metadata.Errorf(metadata.CodeUnknownTopicID, "topic %s does not exist", metadata.FormatID(topic))
	}
	p := d.img.Partition(topic, a.GetPartition())
	if p == nil {
		return nil, metadata.Errorf(metadata.CodeUnknownTopicOrPartition, "topic %s has no partition %d", metadata.FormatID(topic), a.GetPartition())
	}
	old, ok := p.Directory(b.ID)
	if !ok {
		return nil, metadata.Errorf(metadata.CodeNotLeaderOrFollower, "broker %d has no replica of %s-%d", b.ID, metadata.FormatID(topic), p.Index)
	}
	if a.GetDiscard() {
		return d.discardReplica(t, p, b)
	}
	if a.GetPin() {
		return d.pinReplica(t, p), nil
	}
	var rejection *metadata.Error
	dir, ok := toID(a.GetDirectoryId())
	switch {
	case !ok || metadata.ReservedID(dir) || !b.Online(dir):
		dir, rejection = old, metadata.Errorf(metadata.CodeInvalidRequest, "broker %d has not registered directory %x", b.ID, a.GetDirectoryId())
	case !b.Online(old) && old != metadata.LostDirectory:
		dir, rejection = old, metadata.Errorf(metadata.CodeInvalidRequest,
			"the replica of %s-%d was lost with directory %x and cannot be silently reassigned to another directory", metadata.FormatID(topic), p.Index, old)
	}
	if dir == old && !a.GetPaused() {
		return nil, rejection
	}
	n := *p
	n.Directories = replaced(p, b.ID, dir)
	if p.Leader == metadata.NoLeader && old == metadata.LostDirectory {
		// The replica is online again and may be the last one that had all records, so run an election.
		n, _ = d.election(t, &n).next(&n)
	}
	n.PartitionEpoch = p.PartitionEpoch + 1
	if a.GetPaused() {
		n.LeaderEpoch = p.LeaderEpoch + 1
	}
	return d.changeRecord(topic, p, n), rejection
}

// pinReplica returns the record that keeps the balancers from moving a partition, or nil if nothing changes.
func (d *decision) pinReplica(t *metadata.Topic, p *metadata.Partition) *metadatav1.Record {
	if p.Pinned || !d.img.HasMembership() {
		return nil
	}
	n := *p
	n.Pinned, n.PartitionEpoch = true, p.PartitionEpoch+1
	return d.changeRecord(t.ID, p, n)
}

// discardReplica returns the record that lets the only replica of a partition lead with a new log. It counts as an
// unclean election. Only the broker knows whether an imported replica that it has never reported is lost.
func (d *decision) discardReplica(t *metadata.Topic, p *metadata.Partition, b *metadata.Broker) (*metadatav1.Record, *metadata.Error) {
	if dir, _ := p.Directory(b.ID); !p.SoleReplica(d.img, b.ID) || b.Online(dir) && dir != metadata.ImportedDirectory {
		return nil, metadata.Errorf(metadata.CodeInvalidRequest, "%s-%d has a replica that is not lost", t.Name, p.Index)
	}
	n := *p
	n.Replicas, n.Removing, n.Durable = []int32{b.ID}, nil, false
	n.Directories, n.Leader, n.ISR, n.ELR, n.LastKnownELR = make([]metadata.ID, 1), metadata.NoLeader, []int32{b.ID}, nil, nil
	n, _ = d.election(t, &n).next(&n)
	n.Recovering, n.LeaderEpoch, n.PartitionEpoch = true, p.LeaderEpoch+1, p.PartitionEpoch+1
	before := *p
	before.Recovering = false // this is another unclean election, even if the partition still recovers from one
	return d.changeRecord(t.ID, &before, n), nil
}

func replaced(p *metadata.Partition, broker int32, dir metadata.ID) []metadata.ID {
	dirs := append([]metadata.ID(nil), p.Directories...)
	for i, r := range p.Replicas {
		if r == broker {
			dirs[i] = dir
		}
	}
	return dirs
}
