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
	d.skipProducerIDs()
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
