package export

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/chronik-stream/chronik/internal/kafkadata"
	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/text"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// metadataVersion is the level of Kafka 4.4.0, which network ACLs and dead-letter topics need.
const metadataVersion = 33

// sharedFeatures have the same levels in Kafka. ELRVersion stays at 0: with it, Kafka would take each broker's first
// registration for an unclean restart, empty the ISRs, and elect no leader.
var sharedFeatures = []string{metadata.GroupVersion, metadata.StreamsVersion, metadata.TransactionVersion, metadata.ShareVersion}

// Metadata is the content of a node's metadata log, including its uncommitted tail.
type Metadata struct {
	Image       *metadata.Image
	Term, Index uint64 // of the last entry
	ConfigIndex uint64 // no later entry has changed a setting or registered a broker
	Voters      []int32
	Members     []int32 // the voters and the observers
	// Divergent has the replicas that may have missed an unclean election, by log.
	Divergent map[string][]int32
	// ConfigMillis is the time of the entry at ConfigIndex.
	ConfigMillis int64
	// OutOfSync has the time since which each replica has been outside the ISR, by log, or 0 if that time is unknown.
	OutOfSync map[string]map[int32]int64
	// Replaced lists the nodes whose disks were replaced since the log was last compacted.
	Replaced []int32
	// InitialVoters are from the node's identity. Unlike the image, it keeps those that were removed.
	InitialVoters []datadir.InitialVoter
	// RestorePause is restore.retention.pause.ms, which is not in the log.
	RestorePause time.Duration
}

func (m *Metadata) position() Position {
	bootstrap := sha256.New()
	for _, voter := range m.InitialVoters {
		bootstrap.Write(voter.DirectoryID[:])
	}
	imported := m.Image.KafkaOrigin().GetMetadataEnd()
	return Position{
		ClusterID: m.Image.ClusterID(), Bootstrap: hex.EncodeToString(bootstrap.Sum(nil)[:16]),
		Generation: m.Image.Generation(), Term: m.Term, Index: m.Index,
		Imported: kraft.Position{Offset: imported.GetOffset(), Epoch: imported.GetEpoch()},
	}
}

type translation struct {
	report
	from *metadata.Image
	to   *kraft.Image
	err  error

	restorePause time.Duration
	moved        map[string]map[string]string // see Snapshot
	stamps       map[string]int32             // see Snapshot
	disabledEnds map[string]int64             // see Snapshot
	recovering   []string                     // see Snapshot
	elected      map[int32]bool               // the nodes that electedNode has reported
}

// Translate returns the snapshot of a metadata log. Equal logs give equal snapshots. With the name of a controller
// listener, the voters become a dynamic quorum; otherwise Kafka's configuration must list its voters.
func Translate(m *Metadata, controllerListener string) (*Snapshot, error) {
	t := &translation{
		from: m.Image, to: kraft.NewImage(), restorePause: m.RestorePause,
		stamps: map[string]int32{}, disabledEnds: map[string]int64{}, elected: map[int32]bool{},
	}
	t.add(kafkadata.Kept, "cluster "+m.Image.ClusterID(), fmt.Sprintf("%d topics, %d partitions, %d ACLs, %d quotas and %d SCRAM credentials, at %v",
		m.Image.TopicCount(), m.Image.PartitionCount(), m.Image.ACLs().Len(), len(m.Image.ClientQuotas()), len(m.Image.ScramCredentials()), m.position()), "")
	t.apply(kraft.FeatureLevel{Name: metadata.MetadataVersion, FeatureLevel: metadataVersion})
	for _, name := range sharedFeatures {
		t.apply(kraft.FeatureLevel{Name: name, FeatureLevel: int16(m.Image.FeatureLevel(name))})
	}
	t.add(kafkadata.Changed, metadata.ELRVersion, "starts at 0", "raise it with kafka-features.sh when all replicas are in sync")
	t.apply(kraft.ProducerIDs{NextProducerID: m.Image.NextProducerID()})
	t.brokers()
	t.leftOutNodes(m.Members)
	if controllerListener != "" {
		t.voters(m.Voters, controllerListener)
	}
	for _, topic := range slices.SortedFunc(m.Image.Topics(), func(a, b *metadata.Topic) int { return cmp.Compare(a.Name, b.Name) }) {
		t.topic(topic)
	}
	t.lostRegistry()
	for _, r := range m.Image.Resources() {
		t.configs(r.Type, r.Name, r.Configs)
	}
	t.suspendUncleanElections()
	t.access()
	for _, mirror := range m.Image.Mirrors() {
		t.add(kafkadata.Dropped, "mirror "+mirror.GetName(), "Kafka has no cluster mirroring", "")
	}
	if m.Image.Backup().Latest.ID > 0 {
		t.add(kafkadata.Changed, "backups", "Kafka writes no restore points, and leaves the existing ones in the store",
			"after a later import, continue them with 'chronik-server cluster adopt-store'")
	}
	return &Snapshot{
		Source: m.position(), Millis: m.Image.NowMillis(), Findings: t.findings(), Image: t.to,
		Moved: t.moved, Recovering: t.recovering, Stamps: t.stamps, DisabledEnds: t.disabledEnds,
	}, t.err
}

func (t *translation) apply(data any) { t.err = cmp.Or(t.err, t.to.Apply(kraft.Record{Data: data})) }

func (t *translation) brokers() {
	for _, b := range t.from.DataBrokers() {
		if b.Awaited() { // its directory is as Kafka left it, so no export has checked its logs
			t.block(fmt.Sprint("node ", b.ID), "it has not arrived since the import", "import it, or remove it from the cluster")
		}
		r := kraft.RegisterBroker{
			BrokerID: b.ID, IncarnationID: b.Incarnation, BrokerEpoch: b.Epoch, Fenced: true, Rack: nullable(b.Rack), LogDirs: uuids(b.Directories),
		}
		for _, l := range b.Listeners {
			r.EndPoints = append(r.EndPoints, kraft.Listener{Name: l.Name, Host: l.Host, Port: uint16(l.Port), SecurityProtocol: l.SecurityProtocol})
		}
		t.apply(r)
		if state := t.from.NodeState(b.ID); !state.AcceptsReplicas() && !b.Cordoned && !t.from.CordonedByConfig(b.ID) {
			t.add(kafkadata.Dropped, fmt.Sprint("node ", b.ID), fmt.Sprintf("the state %q", state), "set cordoned.log.dirs in Kafka")
		}
	}
}

// leftOutNodes blocks on the nodes that have not rejoined since a recovery from quorum loss. They could only start empty in Kafka.
// Kafka would then elect them for the partitions that wait for them, and truncate the other replicas. As a majority of the
// voters, they would also start another metadata log.
func (t *translation) leftOutNodes(members []int32) {
	if t.from.Generation() == 0 {
		return
	}
	for _, b := range t.from.Brokers() {
		if b.Fenced && !b.Awaited() && !slices.Contains(members, b.ID) {
			t.block(fmt.Sprint("node ", b.ID), "it has not rejoined since the recovery from quorum loss, and as an empty Kafka node, it could erase the other replicas",
				fmt.Sprintf("start Chronik, and follow 'chronik-server cluster status' to replace its disks, or run 'chronik-server node remove %d'", b.ID))
		}
	}
}

func (t *translation) voters(ids []int32, listener string) {
	t.to.KRaftVersion = 1
	for _, id := range ids {
		b := cmp.Or(t.from.Broker(id), &metadata.Broker{})
		host, portText, _ := net.SplitHostPort(b.RaftAddr)
		port, err := strconv.ParseUint(portText, 10, 16)
		if err != nil || b.Identity() == (metadata.ID{}) {
			t.block(fmt.Sprint("voter ", id), "it has no registered Raft address for a dynamic quorum",
				"pass --controller-listener='', and set controller.quorum.voters in Kafka")
			continue
		}
		t.to.Voters = append(t.to.Voters, kraft.Voter{
			VoterID: id, VoterDirectoryID: b.Identity(), KRaftVersionFeature: kraft.VersionRange{MaxSupportedVersion: 1},
			Endpoints: []kraft.VoterEndpoint{{Name: listener, Host: host, Port: uint16(port)}},
		})
		t.add(kafkadata.Translated, fmt.Sprintf("%d@%s", id, b.RaftAddr), "voters of a dynamic quorum, on the listener "+listener, "")
	}
}

func (t *translation) topic(topic *metadata.Topic) {
	subject := "topic " + topic.Name
	_, reserved := metadata.ReservedBy(topic.Name)
	if reserved && !t.from.IsInternalTopic(topic.Name) || strings.ReplaceAll(topic.Name, ".", "_") == metadataTopic {
		t.block(subject, "Kafka reserves the name", "copy its records to another topic, and delete it")
	}
	if topic.ReadOnly() { // Kafka would accept writes, and nothing would end the source's open transactions
		t.block(subject, "it is a read-only mirror",
			"start Chronik, and complete its cutover with 'chronik-server mirror promote' or 'mirror failover', or delete it")
	}
	if topic.Restore.Active() { // Kafka would serve the part that was downloaded as the whole topic
		t.block(subject, "it is being restored from a backup",
			"start Chronik, and wait until 'chronik-server backup status' shows no restore, or delete the topic")
	}
	t.apply(kraft.Topic{Name: topic.Name, TopicID: topic.ID})
	t.topicConfigs(topic)
	for _, p := range topic.Partitions {
		if !p.Tier().Empty() {
			t.block(subject, "it has tiered records, which Kafka cannot read", "copy it to a topic without tiering and delete it, or discard "+
				"the tiered records with remote.storage.enable=false and remote.log.delete.on.disable=true")
		}
		if p.Barrier.Offset > 0 { // a replica that copies the log rebuilds the state of the restored batches
			t.add(kafkadata.Changed, subject, "it has restored records, so a new Kafka replica may drop the first batches of their producers as duplicates",
				"restart the producers that have been running since before the restore")
		}
		// Chronik lets the source's producers skip the sequences of the batches that a failover has lost.
		if topic.Mirror.GetState() == clusterv1.MirrorState_MIRROR_STATE_FAILED_OVER || p.Mirror().GetTruncatedEpoch() > 0 {
			t.add(kafkadata.Changed, subject, "if a failover has lost a producer's last batches, Kafka rejects its next one as out of order",
				"restart the producers that have been running since before the failover")
		}
		if p.Recovering {
			t.recovering = append(t.recovering, fmt.Sprintf("%s-%d", topic.Name, p.Index))
		}
		if stamp := p.Mirror().GetStamp(); stamp > 0 {
			t.stamps[fmt.Sprintf("%s-%d", topic.Name, p.Index)] = stamp
		}
		if end := p.Tier().DisabledEnd; end > 0 {
			t.disabledEnds[fmt.Sprintf("%s-%d", topic.Name, p.Index)] = end
		}
		isr := completeReplicas(p)
		if len(isr) == 0 {
			t.block(fmt.Sprintf("partition %s-%d", topic.Name, p.Index), "no replica is known to be complete",
				"start Chronik with all its replicas, or run 'chronik-server partition elect --unclean'")
		}
		if len(isr) == 1 && len(p.Replicas) > 1 {
			t.electedNode(isr[0], fmt.Sprintf("%s-%d", topic.Name, p.Index))
		}
		t.apply(kraft.Partition{
			PartitionID: p.Index, TopicID: topic.ID, Replicas: p.Replicas, Directories: uuids(p.Directories), ISR: isr,
			AddingReplicas: p.Adding, RemovingReplicas: p.Removing,
			Leader: metadata.NoLeader, LeaderEpoch: t.leaderEpoch(topic, p), PartitionEpoch: p.PartitionEpoch + 1,
		})
	}
}

// electedNode reports the only node that Kafka elects for a replicated partition. Kafka does so even if the node was formatted
// again, and then truncates the other replicas. A node that was fenced without a controlled shutdown may never return, so it blocks
// the export while the cluster can still elect another replica. The metadata does not show whether any other node has lost its disk.
func (t *translation) electedNode(id int32, partition string) {
	switch b := t.from.Broker(id); {
	case b == nil || b.Awaited(): // see brokers
	case b.Fenced && !b.InControlledShutdown:
		t.block("partition "+partition, fmt.Sprintf("its last complete replica is on node %d, which is down without a clean shutdown, "+
			"and as an empty Kafka node, it would erase the other replicas", id),
			restartRemedy+"; if that node is lost, start the others, and run 'chronik-server partition elect --unclean'")
	case !t.elected[id]:
		t.elected[id] = true
		t.add(kafkadata.Changed, fmt.Sprint("node ", id), "some partitions wait for it in Kafka, and as an empty node, it would erase their other replicas",
			"if it cannot be exported, do not format it yet; see 'Replace a lost node' in "+configurationGuide)
	}
}

// completeReplicas returns the ISR for Kafka, which elects a member without comparing logs. That is only the last
// leader, because no other replica is sure to have the records that were written with acks=1. It is empty if the
// controller had yet to choose among several replicas.
func completeReplicas(p *metadata.Partition) []int32 {
	switch {
	case p.Leader != metadata.NoLeader:
		return []int32{p.Leader}
	case len(p.ISR) == 1:
		return p.ISR
	case len(p.ISR) == 0 && len(p.ELR) == 1:
		return p.ELR
	}
	return nil
}

func (t *translation) access() {
	for b := range t.from.ACLs().All() {
		e := kraft.AccessControlEntry{
			ResourceType: int8(b.Resource), ResourceName: b.Name, PatternType: int8(b.Pattern),
			Principal: b.Principal, Host: kraft.MatchingHost(b.Host), Operation: int8(b.Operation), PermissionType: int8(b.Permission),
		}
		if e.Host != b.Host {
			t.add(kafkadata.Translated, "ACLs from "+b.Host, "the host becomes "+e.Host+", because Kafka matches no client with the other spelling", "")
		}
		if kraft.DependsOnZone(b.Host) {
			t.add(kafkadata.Changed, "ACLs from "+b.Host, "Kafka also compares the IPv6 zone, so they may match no client",
				"create them again with the host that Kafka's authorizer logs")
		}
		sum := sha256.Sum256(fmt.Appendf(nil, "%#v", e))
		copy(e.ID[:], sum[:])
		if _, exists := t.to.ACLs[e.ID]; !exists { // another ACL may differ only in the spelling of its host
			t.apply(e)
		}
	}
	for _, q := range t.from.ClientQuotas() {
		if address, err := netip.ParseAddr(q.Entity.IP.Name); q.Entity.IP.Name != "" && (err != nil || address.Zone() != "") {
			t.add(kafkadata.Changed, "quota of ip "+q.Entity.IP.Name, "a Kafka broker that cannot resolve this host or zone also skips other quotas",
				"make sure that all brokers resolve it, or delete the quota")
		}
		var entity []kraft.QuotaEntity
		for kind, part := range map[string]metadata.QuotaName{"user": q.Entity.User, "client-id": q.Entity.ClientID, "ip": q.Entity.IP} {
			if part.Set {
				entity = append(entity, kraft.QuotaEntity{EntityType: kind, EntityName: nullable(part.Name)})
			}
		}
		for key, value := range q.Values {
			t.apply(kraft.ClientQuota{Entity: entity, Key: key, Value: value})
		}
	}
	if len(t.from.ScramCredentials()) > 0 { // those clients repeat their nonce
		t.add(kafkadata.Changed, "SCRAM", "Kafka 4 rejects clients with librdkafka before 2.6.1, and reports invalid credentials",
			"upgrade those clients before you convert a node")
	}
	for _, c := range t.from.ScramCredentials() {
		if !text.IsASCII(c.User) {
			t.add(kafkadata.Changed, "user "+c.User, "Kafka's SCRAM mechanisms reject names outside ASCII",
				"before you convert a node, give its clients a user with an ASCII name and the same ACLs and quotas")
		}
		t.apply(kraft.UserScramCredential{
			Name: c.User, Mechanism: int8(c.Mechanism), Salt: c.Salt, StoredKey: c.StoredKey, ServerKey: c.ServerKey, Iterations: c.Iterations,
		})
	}
}

func nullable(s string) *string {
	if s == "" {
		return nil
	}
	return &s
}

func uuids(ids []metadata.ID) (uuids []kraft.UUID) {
	for _, id := range ids {
		uuids = append(uuids, id)
	}
	return uuids
}
