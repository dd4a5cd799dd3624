package controller

import (
	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	metadatav1 "github.com/chronik-stream/chronik/proto/metadata/v1"
)

// formCluster bootstraps a cluster, or gives a copy of a cluster a new id (see forkCluster). It is the first
// command of a new cluster, and is idempotent.
func (d *decision) formCluster(c *clusterv1.FormCluster) (*clusterv1.Answer, *metadata.Error) {
	switch id := d.img.ClusterID(); {
	case c.GetClusterId() == "":
		return nil, metadata.Errorf(metadata.CodeInvalidRequest, "cannot bootstrap a cluster without a cluster id")
	case id == c.GetClusterId():
		return d.ok(), nil
	case id != "" && id == c.GetForkedFrom():
		return d.forkCluster(c.GetClusterId()), nil
	case id != "":
		return nil, metadata.Errorf(metadata.CodeInconsistentClusterID, "the cluster id is %q and cannot be changed to %q", id, c.GetClusterId())
	}
	var initialVoters []*clusterv1.Founder
	for _, f := range c.GetFounders() {
		if _, ok := toID(f.GetDirectoryId()); !ok {
			return nil, metadata.Errorf(metadata.CodeInvalidRequest, "initial voter %d has an invalid directory id of %d bytes", f.GetNodeId(), len(f.GetDirectoryId()))
		}
		initialVoters = append(initialVoters, &clusterv1.Founder{NodeId: f.GetNodeId(), DirectoryId: f.GetDirectoryId()})
	}
	d.emit(&metadatav1.Record{Kind: &metadatav1.Record_ClusterFormed{ClusterFormed: &metadatav1.ClusterFormed{
		ClusterId: c.GetClusterId(), Founders: initialVoters, Generation: c.GetGeneration(),
	}}})
	// A new cluster starts at the highest feature levels that the controller supports. An initial voter whose
	// release does not support them cannot register, and exits.
	for _, f := range d.supportedFeatures() {
		d.setLevel(f.Name, f.Max)
	}
	if d.img.HasMembership() {
		d.emit(metadata.Balancer{AutoByDefault: true}.Record())
	}
	return d.ok(), nil
}

// forkCluster gives a copy of a cluster its own id. It fences all brokers, because their registrations describe
// the original cluster, and clients must not be sent there. repairPartitions runs the resulting elections.
func (d *decision) forkCluster(id string) *clusterv1.Answer {
	if r := d.img.ReleaseRestoreSource(); r != nil {
		d.emit(r)
	}
	formed := &metadatav1.ClusterFormed{ClusterId: id, Generation: d.img.Generation()}
	for _, f := range d.img.InitialVoters() {
		formed.Founders = append(formed.Founders, &clusterv1.Founder{NodeId: f.Node, DirectoryId: f.Directory[:]})
	}
	d.emit(&metadatav1.Record{Kind: &metadatav1.Record_ClusterFormed{ClusterFormed: formed}})
	if d.img.HasMirroring() {
		d.emit(d.producerIDJump(d.img.NextProducerID()))
	}
	d.pauseMirrors()
	for _, b := range d.img.Brokers() {
		if !b.Fenced {
			d.emit(fenceRecord(b.ID, true))
		}
	}
	return d.ok()
}

// activateController records the controller of a new term.
func (d *decision) activateController(c *clusterv1.ActivateController) (*clusterv1.Answer, *metadata.Error) {
	if _, term := d.img.Controller(); c.GetTerm() < term {
		return nil, metadata.Errorf(metadata.CodeNotController, "the controller of term %d is active; term %d is stale", term, c.GetTerm())
	}
	d.emit(&metadatav1.Record{Kind: &metadatav1.Record_ControllerActive{ControllerActive: &metadatav1.ControllerActive{
		Node: c.GetNode(), Term: c.GetTerm(),
	}}})
	return d.ok(), nil
}

// repairPartitions runs the outstanding elections of all partitions, until the entry is full. An election can
// be outstanding because an earlier controller failed between two entries of one command, or because it waited
// for log ends or for a broker in Env.Absent.
func (d *decision) repairPartitions() (*clusterv1.Answer, *metadata.Error) {
	for t := range d.img.Topics() {
		for _, p := range t.Partitions {
			if !d.elect(t, p) {
				return d.ok(), nil
			}
		}
	}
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
			continue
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

// assignDirectory returns the record that assigns b's replica of one partition to a directory, or nil if the
// replica already has that directory.
func (d *decision) assignDirectory(b *metadata.Broker, a *clusterv1.AssignDirectories_Assignment) (*metadatav1.Record, *metadata.Error) {
	dir, ok := toID(a.GetDirectoryId())
	if !ok || metadata.ReservedID(dir) || !b.Online(dir) {
		return nil, metadata.Errorf(metadata.CodeInvalidRequest, "broker %d has not registered directory %x", b.ID, a.GetDirectoryId())
	}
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
	switch {
	case !ok:
		return nil, metadata.Errorf(metadata.CodeNotLeaderOrFollower, "broker %d has no replica of %s-%d", b.ID, metadata.FormatID(topic), p.Index)
	case old == dir:
		return nil, nil
	case !b.Online(old) && old != metadata.LostDirectory:
		return nil, metadata.Errorf(metadata.CodeInvalidRequest,
			"the replica of %s-%d was lost with directory %x and cannot be silently reassigned to another directory", metadata.FormatID(topic), p.Index, old)
	}
	n := *p
	n.Directories = replaced(p, b.ID, dir)
	if p.Leader == metadata.NoLeader && old == metadata.LostDirectory {
		// The replica is online again and may be the last one that had all records, so run an election.
		n, _ = d.election(t, &n).next(&n)
	}
	n.PartitionEpoch = p.PartitionEpoch + 1
	return d.changeRecord(topic, p, n), nil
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
