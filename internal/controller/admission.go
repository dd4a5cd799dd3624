package controller

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"

	"github.com/chronik-stream/chronik/internal/metadata"
)

// admitNode decides whether a node with a new data directory may join the cluster. If the node id belongs to a
// broker that has run in this cluster, that broker has lost its data and must rebuild its replicas from other
// brokers. It is therefore rejected if it had the last complete copy of a partition.
func (d *decision) admitNode(c *clusterv1.AdmitNode) (*clusterv1.Answer, *metadata.Error) {
	req := c.GetRequest()
	dir, err := d.checkNewNode(req)
	if err != nil {
		return nil, err
	}
	old := d.img.Broker(req.GetNodeId())
	switch {
	case c.GetAlive(), old != nil && !old.Fenced:
		return nil, metadata.Errorf(metadata.CodeDuplicateBrokerRegistration,
			"node id %d is in use by another running process; stop that process, or give this node another --node-id", req.GetNodeId())
	case old == nil:
		d.setNodeState(req.GetNodeId(), metadata.NodeActive) // the id of a removed node may be reused
		return d.ok(), nil
	case old.Awaited() && (req.GetKafka() != nil || d.img.RestoreOrigin() != nil):
		return d.ok(), nil
	case slices.Contains(old.Directories, dir):
		return nil, metadata.Errorf(metadata.CodeInvalidRegistration,
			"node %d was a member with this data directory, which has since been emptied or restored from an older copy; "+
				"delete the directory and start the node with --replace-disk", old.ID)
	case !req.GetReplaceDisk() && req.GetKafka() != nil:
		return nil, ImportedAgain(old.ID)
	case !req.GetReplaceDisk():
		return nil, metadata.Errorf(metadata.CodeInvalidRegistration,
			"node %d is a member with another data directory, and this directory is empty; mount its volume or, if the disk is permanently "+
				"lost, start the node with --replace-disk", old.ID)
	}
	if d.img.BrokerPartitionCount(old.ID, metadata.RoleLeader) > 0 {
		return nil, metadata.Errorf(metadata.CodeRequestTimedOut, "the partitions of node %d are still moving to other leaders", old.ID)
	}
	kept := func(p *metadata.Partition) bool {
		dir, _ := p.Directory(old.ID)
		return slices.ContainsFunc(req.GetKeptDirectories(), func(id []byte) bool { return bytes.Equal(id, dir[:]) })
	}
	if last := d.lastCopies(old.ID, kept); len(last) > 0 {
		return nil, d.lostLastCopies(old, last, kept)
	}
	for t, p := range d.img.BrokerPartitions(old.ID, metadata.RoleReplica) {
		if n := withoutRecords(p, old.ID); n != nil && !kept(p) && !d.change(t, p, n) {
			break
		}
	}
	return d.ok(), nil
}

// lostLastCopies returns the rejection of a node whose lost disk had the last copies of some partitions. While the node is down,
// cluster status cannot distinguish them from those in its other directories, so its commands would abandon both.
func (d *decision) lostLastCopies(old *metadata.Broker, lost []string, kept func(*metadata.Partition) bool) *metadata.Error {
	broker := old.ID
	remedy := "run 'chronik-server cluster status' on another node to see how to accept the data loss"
	if all := d.lastCopies(broker, func(*metadata.Partition) bool { return false }); len(all) > len(lost) {
		remedy = fmt.Sprintf("abandon only these partitions: run 'chronik-server partition move TOPIC:PARTITION --from %d' for those with one "+
			"replica, and then 'chronik-server partition elect --unclean TOPIC:PARTITION' for all. Do not use the commands that "+
			"'chronik-server cluster status' prints, because they also abandon intact partitions in the node's other directories", broker)
	}
	elsewhere := d.lastCopies(broker, func(p *metadata.Partition) bool {
		dir, _ := p.Directory(broker)
		return kept(p) || dir == old.MetadataDirectory || metadata.ReservedID(dir)
	})
	if old.HasSeveralDirectories() && len(elsewhere) > 0 { // that disk may only be unmounted
		remedy += fmt.Sprintf(". First mount or repair the node's other disks: a missing directory other than the metadata directory had %s",
			someOf(elsewhere))
	}
	return metadata.Errorf(metadata.CodeInvalidRegistration,
		"the lost disk of node %d had the last complete copy of %s; restore the disk, or %s%s", broker, someOf(lost), remedy, d.img.OldDisksCaveat())
}

// checkNewNode runs the checks of a join request that apply to both new and returning node ids. It returns the
// id of the node's new data directory.
func (d *decision) checkNewNode(req *clusterv1.JoinRequest) (metadata.ID, *metadata.Error) {
	dir, ok := toID(req.GetDirectoryId())
	if !ok || metadata.ReservedID(dir) || req.GetNodeId() < 0 {
		return dir, metadata.Errorf(metadata.CodeInvalidRegistration, "node %d with data directory %x cannot join: the node id or directory id is invalid", req.GetNodeId(), req.GetDirectoryId())
	}
	if !d.img.Replicates() {
		return dir, metadata.Errorf(metadata.CodeUnsupportedVersion, "adding nodes requires %s=%d, and the cluster is at %d; "+
			"run 'chronik-server cluster upgrade' on a member first",
			metadata.MetadataVersion, metadata.LevelReplication, d.img.FeatureLevel(metadata.MetadataVersion))
	}
	// Node id 0 needs the membership feature, because earlier releases read id 0 as "no node".
	if req.GetNodeId() == 0 {
		if err := d.img.RequireMembership("nodes with id 0"); err != nil {
			return dir, err
		}
	}
	if err := d.checkRoles(req.GetNodeId(), metadata.Roles(req.GetRoles())); err != nil {
		return dir, err
	}
	if err := d.img.CheckSupported(featureRanges(req.GetFeatures())); err != nil {
		return dir, metadata.Errorf(metadata.CodeUnsupportedVersion, "node %d cannot join: %v", req.GetNodeId(), err)
	}
	for _, b := range d.img.Brokers() {
		if b.ID != req.GetNodeId() && slices.Contains(b.Directories, dir) {
			return dir, metadata.Errorf(metadata.CodeInvalidRegistration, "the data directory is a copy of node %d's; a new node must start "+
				"with its own empty data directory", b.ID)
		}
	}
	return dir, CheckKafkaData(d.img, req.GetNodeId(), req.GetKafka())
}

func featureRanges(list []*clusterv1.FeatureRange) (ranges []metadata.FeatureRange) {
	for _, f := range list {
		ranges = append(ranges, metadata.FeatureRange{Name: f.GetName(), Min: f.GetMin(), Max: f.GetMax()})
	}
	return ranges
}

// lastCopies lists the partitions with a replica on broker for which no other broker is known to have every
// committed record, except the kept ones. The names have the form topic:index, which the command line accepts.
func (d *decision) lastCopies(broker int32, kept func(*metadata.Partition) bool) (names []string) {
	for t, p := range d.img.BrokerPartitions(broker, metadata.RoleReplica) {
		if p.LastCopy(broker) && !kept(p) {
			names = append(names, fmt.Sprintf("%s:%d", t.Name, p.Index))
		}
	}
	slices.Sort(names)
	return names
}

// someOf lists the first few names, followed by the number of remaining names.
func someOf(names []string) string {
	const few = 20
	if len(names) <= few {
		return strings.Join(names, " ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:few], " "), len(names)-few)
}

// withoutRecords returns the state of p after broker has lost its log, or nil if p already has that state. The
// broker leaves the ISR, ELR and last known ELR, and its directory is cleared so that it can rebuild the
// replica. A new leader epoch starts, so that the leader forgets the progress of the lost log.
func withoutRecords(p *metadata.Partition, broker int32) *metadata.Partition {
	gone := func(b int32) bool { return b == broker }
	n := *p
	n.ISR, n.ELR, n.LastKnownELR = without(p.ISR, gone), without(p.ELR, gone), without(p.LastKnownELR, gone)
	n.Directories = replaced(p, broker, metadata.ID{})
	if slices.Equal(n.Directories, p.Directories) && len(n.ISR)+len(n.ELR)+len(n.LastKnownELR) == len(p.ISR)+len(p.ELR)+len(p.LastKnownELR) {
		return nil
	}
	n.LeaderEpoch++
	n.PartitionEpoch++
	return &n
}
