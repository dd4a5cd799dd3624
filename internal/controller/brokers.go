package controller

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"unicode/utf8"

	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	metadatav1 "github.com/chronik-stream/chronik/proto/metadata/v1"

	"github.com/chronik-stream/chronik/internal/metadata"
)

// registerBroker registers a new process of a broker, initially fenced. The broker epoch is the index of the
// metadata log entry with the registration. The registration is rejected if another process with the same node
// id is alive, if the node belongs to another cluster, or if it has another node's data directory.
//
// The same entry updates the partitions. The broker loses its leaderships, and its replicas on missing
// directories are lost. After an unclean shutdown it also leaves the ISRs for which it may lack records; see
// election.intact.
//
// If these changes need several entries, the earlier entries fence the broker and change as many partitions as
// fit. Only the last entry registers the broker, so that until then the image still shows that its shutdown was
// unclean.
func (d *decision) registerBroker(c *clusterv1.RegisterBroker) (*clusterv1.Answer, *metadata.Error) {
	req := c.GetRequest()
	b, err := d.registration(req)
	if err != nil {
		return nil, err
	}
	if err := CheckKafkaData(d.img, b.ID, req.GetKafka()); err != nil {
		return nil, err
	}
	old := d.img.Broker(b.ID)
	if old != nil {
		b.Storage = old.Storage // keep the last known disk state until a heartbeat reports another one
	}
	if old != nil && old.Incarnation == b.Incarnation {
		return d.amendRegistration(old, b)
	}
	if old != nil && req.GetPreviousBrokerEpoch() != old.Epoch {
		d.returned = b
	}
	if old != nil && c.GetSessionAlive() {
		return nil, metadata.Errorf(metadata.CodeDuplicateBrokerRegistration,
			"node id %d is in use by another running process at %s; stop that process, or give this node another --node-id", b.ID, old.RaftAddr)
	}
	clean := old == nil || req.GetPreviousBrokerEpoch() == old.Epoch || old.BootID != "" && old.BootID == b.BootID
	if old.Awaited() {
		clean = d.kafkaStoppedCleanly(b.ID, req.GetKafka())
	}
	if !clean {
		d.dropped = b
	}
	d.rolledBack = d.rolledBackDirectories(req, old)
	if len(d.rolledBack) > 0 {
		clean = false
	}
	// These precede the registration, which is fenced, because b may still lead the registry's partition.
	d.skipUndoneSchemaIDs(req.GetKafka())
	if req.GetSchemasLost() {
		d.skipSchemaIDs()
	}
	if req.GetTransactionsLost() {
		d.retireProducerIDs()
	}
	d.emitAndApply(metadata.BrokerRecord(b))
	if old.Awaited() {
		d.createInitialUsers(b.ID, req.GetInitialUsers())
		d.adoptMinISR(req.GetKafka())
	}
	lost, done := d.electReplicas(b)
	if !done {
		return d.registerInParts(old)
	}
	if old == nil {
		d.createInitialUsers(b.ID, req.GetInitialUsers())
		d.rebalanceForNewNode(b)
	}
	return &clusterv1.Answer{Kind: &clusterv1.Answer_RegisterBroker{
		RegisterBroker: &clusterv1.RegisterBrokerAnswer{Clean: clean, LostReplicas: lost, RolledBack: len(d.rolledBack) > 0},
	}}, nil
}

// rolledBackDirectories returns the data directories that were replaced by an older copy of themselves. A
// directory is an older copy if the broker epoch recorded in it is below the epoch of the last registration, or
// if the broker started a controlled shutdown and the request does not report a clean shutdown in that epoch. A
// directory that has recorded no epoch, or that was offline, is never returned.
//
// It returns nil in two cases in which an outdated directory proves nothing. The last registered process may
// have been interrupted before it recorded its epoch or shutdown. Or the cluster is below
// metadata.LevelReplication, where a release that records no epoch may have run in between.
func (d *decision) rolledBackDirectories(req *clusterv1.RegisterRequest, old *metadata.Broker) (older []metadata.ID) {
	if old == nil || !d.img.Replicates() {
		return nil
	}
	for _, interrupted := range append([][]byte{req.GetInterrupted()}, req.GetInterruptedBefore()...) {
		if bytes.Equal(old.Incarnation[:], interrupted) {
			return nil
		}
	}
	stopUnknown := old.InControlledShutdown && req.GetPreviousBrokerEpoch() != old.Epoch
	for i, epoch := range req.GetDirectoryEpochs() {
		if epoch != 0 && (epoch < old.Epoch || stopUnknown) && i < len(req.GetDirectories()) {
			if dir, _ := toID(req.GetDirectories()[i]); !old.Offline(dir) {
				older = append(older, dir)
			}
		}
	}
	return older
}

// electReplicas runs elections for the partitions with a replica on b, whose registration must already be in
// d.img. If b is a dedicated controller, it removes b's replicas instead. It returns the number of b's replicas
// on missing directories, and whether all changes fit into the entry.
func (d *decision) electReplicas(b *metadata.Broker) (lost int32, done bool) {
	if b.ControllerOnly() {
		return 0, d.withdrawReplicas(b.ID)
	}
	done = true
	for t, p := range d.img.BrokerPartitions(b.ID, metadata.RoleReplica) {
		if dir, _ := p.Directory(b.ID); !b.Online(dir) {
			lost++
		}
		if done {
			done = d.elect(t, p)
		}
	}
	return lost, done
}

// registerInParts handles a registration that does not fit into one entry. It keeps the partition changes that
// fit, and drops the registration record. If the old process is not fenced yet, it adds a record that fences
// it.
func (d *decision) registerInParts(old *metadata.Broker) (*clusterv1.Answer, *metadata.Error) {
	at := slices.IndexFunc(d.records, func(r *metadata.Record) bool { return r.GetBroker() != nil })
	d.records = slices.Delete(d.records, at, at+1)
	if old != nil && !old.Fenced {
		d.records = slices.Insert(d.records, at, fenceRecord(old.ID, true))
	}
	return d.ok(), nil
}

// amendRegistration handles a repeated registration of the same process, after a lost response or a change of
// address. The broker keeps its epoch and state.
func (d *decision) amendRegistration(old, b *metadata.Broker) (*clusterv1.Answer, *metadata.Error) {
	b.Epoch, b.Fenced, b.InControlledShutdown = old.Epoch, old.Fenced, old.InControlledShutdown
	if !sameRegistration(old, b) {
		d.emitAndApply(metadata.BrokerRecord(b))
	}
	lost, _ := d.electReplicas(b)
	return &clusterv1.Answer{More: d.more, Kind: &clusterv1.Answer_RegisterBroker{
		RegisterBroker: &clusterv1.RegisterBrokerAnswer{BrokerEpoch: old.Epoch, Clean: true, LostReplicas: lost},
	}}, nil
}

func sameRegistration(a, b *metadata.Broker) bool {
	return slices.Equal(a.Directories, b.Directories) && a.MetadataDirectory == b.MetadataDirectory && slices.Equal(a.Listeners, b.Listeners) &&
		slices.Equal(a.Features, b.Features) && a.RaftAddr == b.RaftAddr && a.Rack == b.Rack && a.BootID == b.BootID && a.Cordoned == b.Cordoned
}

// registration checks a request and returns the fenced broker that it describes.
func (d *decision) registration(req *clusterv1.RegisterRequest) (*metadata.Broker, *metadata.Error) {
	invalid := func(format string, args ...any) (*metadata.Broker, *metadata.Error) {
		return nil, metadata.Errorf(metadata.CodeInvalidRegistration, "broker %d cannot register: "+format, append([]any{req.GetNodeId()}, args...)...)
	}
	if req.GetNodeId() < 0 {
		return invalid("node ids start at 0")
	}
	incarnation, ok := toID(req.GetIncarnation())
	if !ok || incarnation == (metadata.ID{}) {
		return invalid("its incarnation id does not have 16 bytes")
	}
	if d.img.ClusterID() == "" {
		return nil, metadata.Errorf(metadata.CodeInconsistentClusterID, "broker %d cannot register: the cluster is not bootstrapped yet", req.GetNodeId())
	}
	if id := d.img.ClusterID(); req.GetClusterId() != id {
		return nil, metadata.Errorf(metadata.CodeInconsistentClusterID,
			"broker %d belongs to cluster %q, but this is cluster %q; point it to its own cluster, or give it an empty data directory", req.GetNodeId(), req.GetClusterId(), id)
	}
	if g := d.img.Generation(); req.GetGeneration() != g {
		return nil, metadata.Errorf(metadata.CodeInconsistentClusterID,
			"broker %d belongs to cluster generation %d, but this is generation %d; a node that was left out of a recovery must rejoin with an "+
				"empty data directory",
			req.GetNodeId(), req.GetGeneration(), g)
	}
	if d.img.NodeState(req.GetNodeId()) == metadata.NodeRemoved {
		return nil, metadata.Errorf(metadata.CodeBrokerIDNotRegistered, "node %d was removed from the cluster", req.GetNodeId())
	}
	if !validTexts(req) {
		return invalid("an address, a name or the rack is not valid UTF-8")
	}
	b := &metadata.Broker{
		ID: req.GetNodeId(), Incarnation: incarnation, BootID: req.GetBootId(),
		RaftAddr: req.GetRaftAddress(), Rack: req.GetRack(), Fenced: true, Roles: metadata.Roles(req.GetRoles()),
		Cordoned: req.GetCordoned() && d.img.HasMembership(), Registry: req.GetRegistry() && d.img.HasRegistry(),
	}
	if d.img.HasTiering() {
		b.Store, b.StoreError = metadata.Clip(req.GetStore()), metadata.Clip(req.GetStoreError())
	}
	if err := d.checkRoles(b.ID, b.Roles); err != nil {
		return nil, err
	}
	for _, l := range req.GetListeners() {
		if l.GetHost() == "" || l.GetPort() < 1 || l.GetPort() > 65535 || l.GetSecurityProtocol() < 0 || l.GetSecurityProtocol() > 3 {
			return invalid("its listener %q at %q port %d with security protocol %d cannot be advertised to clients", l.GetName(), l.GetHost(), l.GetPort(), l.GetSecurityProtocol())
		}
		b.Listeners = append(b.Listeners, metadata.Listener{
			Name: l.GetName(), Host: l.GetHost(), Port: l.GetPort(), SecurityProtocol: int16(l.GetSecurityProtocol()),
		})
	}
	if len(b.Listeners) == 0 && !b.ControllerOnly() {
		return invalid("it has no client listener")
	}
	b.Features = featureRanges(req.GetFeatures())
	if err := d.img.CheckSupported(b.Features); err != nil {
		return nil, metadata.Errorf(metadata.CodeUnsupportedVersion, "broker %d cannot register: %v", b.ID, err)
	}
	dirs, why := d.directories(req.GetNodeId(), req.GetDirectories())
	if why != "" {
		return invalid("%s", why)
	}
	b.Directories = dirs
	if d.img.HasDirectories() {
		b.MetadataDirectory, _ = toID(req.GetMetadataDirectory())
	}
	return b, nil
}

func validTexts(req *clusterv1.RegisterRequest) bool {
	texts := []string{req.GetBootId(), req.GetRaftAddress(), req.GetRack()}
	for _, l := range req.GetListeners() {
		texts = append(texts, l.GetName(), l.GetHost())
	}
	for _, f := range req.GetFeatures() {
		texts = append(texts, f.GetName())
	}
	return !slices.ContainsFunc(texts, func(s string) bool { return !utf8.ValidString(s) })
}

// directories returns the sorted data directory ids of a node, or the reason why they are invalid.
func (d *decision) directories(node int32, ids [][]byte) (dirs []metadata.ID, why string) {
	for _, raw := range ids {
		dir, ok := toID(raw)
		if !ok || metadata.ReservedID(dir) {
			return nil, fmt.Sprintf("%x is not a valid data directory id", raw)
		}
		if slices.Contains(dirs, dir) {
			return nil, fmt.Sprintf("it lists data directory %x twice", dir)
		}
		for _, b := range d.img.Brokers() {
			if b.ID != node && slices.Contains(b.Directories, dir) {
				return nil, fmt.Sprintf("data directory %x belongs to broker %d; each node needs its own directory, not a copy of another", dir, b.ID)
			}
		}
		dirs = append(dirs, dir)
	}
	if len(dirs) == 0 {
		return nil, "it has no usable data directory"
	}
	slices.SortFunc(dirs, func(a, b metadata.ID) int { return bytes.Compare(a[:], b[:]) })
	return dirs, ""
}

// registered returns the broker that sent a command, or an error if epoch is not its current epoch.
func (d *decision) registered(id int32, epoch int64) (*metadata.Broker, *metadata.Error) {
	b := d.img.Broker(id)
	if b == nil {
		return nil, metadata.Errorf(metadata.CodeBrokerIDNotRegistered, "broker %d is not registered", id)
	}
	// Epoch 0 is never valid. A broker has that epoch while its registration is decided but not yet in the log,
	// and its process has not received a response by then.
	if b.Epoch != epoch || epoch == 0 {
		return nil, metadata.Errorf(metadata.CodeStaleBrokerEpoch,
			"broker %d is registered with epoch %d, but the command has epoch %d: another process has replaced it", id, b.Epoch, epoch)
	}
	return b, nil
}

// fenceBroker fences the broker and ends its leaderships. The broker also leaves the ISRs of its partitions,
// except where the partition ends up leaderless or its leader is in Env.Absent; see election.next. Fencing a
// fenced broker completes the changes that did not fit into an earlier entry.
func (d *decision) fenceBroker(c *clusterv1.FenceBroker) (*clusterv1.Answer, *metadata.Error) {
	b, err := d.registered(c.GetBrokerId(), c.GetBrokerEpoch())
	if err != nil {
		return nil, err
	}
	if !b.Fenced {
		d.emitAndApply(fenceRecord(b.ID, true))
	}
	d.electAll(b.ID, metadata.RoleLeader|metadata.RoleISR)
	return d.ok(), nil
}

// unfenceBroker makes the broker available, and elects leaders for its partitions that have none.
func (d *decision) unfenceBroker(c *clusterv1.UnfenceBroker) (*clusterv1.Answer, *metadata.Error) {
	b, err := d.registered(c.GetBrokerId(), c.GetBrokerEpoch())
	if err != nil {
		return nil, err
	}
	if b.InControlledShutdown {
		return nil, metadata.Errorf(metadata.CodeInvalidRequest, "broker %d is shutting down and cannot be unfenced until it restarts", b.ID)
	}
	if b.Fenced {
		d.emitAndApply(fenceRecord(b.ID, false))
	}
	for t, p := range d.img.BrokerPartitions(b.ID, metadata.RoleReplica) {
		if p.Leader == metadata.NoLeader && !d.elect(t, p) {
			break
		}
	}
	return d.ok(), nil
}

// shutdownBroker starts a controlled shutdown. It moves the broker's leaderships to other replicas where
// possible.
func (d *decision) shutdownBroker(c *clusterv1.ShutdownBroker) (*clusterv1.Answer, *metadata.Error) {
	b, err := d.registered(c.GetBrokerId(), c.GetBrokerEpoch())
	if err != nil {
		return nil, err
	}
	if !b.InControlledShutdown {
		yes := true
		d.emitAndApply(brokerChange(&metadatav1.BrokerChange{Id: b.ID, InControlledShutdown: &yes}))
	}
	d.electAll(b.ID, metadata.RoleLeader|metadata.RoleISR)
	return d.ok(), nil
}

// unregisterBroker removes a broker from the cluster. The broker must have no replicas, and must be fenced or
// decommissioned.
func (d *decision) unregisterBroker(c *clusterv1.UnregisterBroker) (*clusterv1.Answer, *metadata.Error) {
	id := c.GetBrokerId()
	b := d.img.Broker(id)
	// An initial voter can be removed even without a registration, because it may have failed permanently before
	// it ever registered.
	isInitialVoter := slices.ContainsFunc(d.img.InitialVoters(), func(f metadata.InitialVoter) bool { return f.Node == id })
	switch {
	case !d.img.Replicates():
		return nil, metadata.Errorf(metadata.CodeUnsupportedVersion, "removing nodes requires %s=%d, and the cluster is at %d; "+
			"run 'chronik-server cluster upgrade' first",
			metadata.MetadataVersion, metadata.LevelReplication, d.img.FeatureLevel(metadata.MetadataVersion))
	case b == nil && !isInitialVoter:
		return nil, metadata.Errorf(metadata.CodeBrokerIDNotRegistered, "broker %d is not registered", id)
	case c.GetDecommissioned() && !d.img.Departing(id):
		return nil, metadata.Errorf(metadata.CodeInvalidRequest, "the removal of node %d was canceled", id)
	case b != nil && !b.Fenced && !c.GetDecommissioned():
		return nil, metadata.Errorf(metadata.CodeInvalidRequest, "broker %d is still running; stop it first", id)
	}
	if n := d.img.BrokerPartitionCount(id, metadata.RoleReplica); n > 0 {
		return nil, metadata.Errorf(metadata.CodeInvalidRequest, "broker %d still has replicas of %d partitions; reassign them first with "+
			"'chronik-server partition move --all --from %d'", id, n, id)
	}
	if !c.GetValidateOnly() {
		d.emit(&metadatav1.Record{Kind: &metadatav1.Record_BrokerRemoved{BrokerRemoved: &metadatav1.BrokerRemoved{Id: id}}})
		if d.img.HasMembership() {
			d.emit(metadata.NodeStateRecord(id, metadata.NodeRemoved))
		}
		d.endDirectoryDrains(id)
	}
	return d.ok(), nil
}

// endDirectoryDrains keeps the drains of a removed node from applying to the next node with its ID.
func (d *decision) endDirectoryDrains(broker int32) {
	name := strconv.Itoa(int(broker))
	if _, set := d.img.Config(metadata.ResourceBroker, name)[metadata.DrainedLogDirs]; set {
		d.emit(&metadatav1.Record{Kind: &metadatav1.Record_Config{Config: &metadatav1.Config{
			Type: metadatav1.ConfigType(metadata.ResourceBroker), Name: name, Entries: []*metadatav1.Config_Entry{{Name: metadata.DrainedLogDirs}},
		}}})
	}
}

// electAll runs elections for the partitions in which broker has one of roles, until the entry is full.
func (d *decision) electAll(broker int32, roles metadata.Role) {
	for t, p := range d.img.BrokerPartitions(broker, roles) {
		if !d.elect(t, p) {
			return
		}
	}
}

func fenceRecord(id int32, fenced bool) *metadatav1.Record {
	return brokerChange(&metadatav1.BrokerChange{Id: id, Fenced: &fenced})
}

func brokerChange(c *metadatav1.BrokerChange) *metadatav1.Record {
	return &metadatav1.Record{Kind: &metadatav1.Record_BrokerChange{BrokerChange: c}}
}
