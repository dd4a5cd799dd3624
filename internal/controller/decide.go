package controller

import (
	"cmp"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	metadatav1 "github.com/chronik-stream/chronik/proto/metadata/v1"
)

// Env is what a decision needs besides the image and the command.
type Env struct {
	// NewID returns a random id. For a topic id, Decide calls it again if the id is in use or reserved.
	NewID func() metadata.ID
	// Intn returns a random number in [0, n).
	Intn func(n int) int
	// Partitions is the default number of partitions of a new topic.
	Partitions int32
	// ReplicationFactor is the default for a new topic that is not internal. 0 means 3, or the number of nodes
	// that can have replicas if that is lower. Below metadata.LevelReplication, the default is always 1.
	ReplicationFactor int32
	// UncleanElection and MinInsyncReplicas are this node's static unclean.leader.election.enable and
	// min.insync.replicas (0 if not set). The upgrade to metadata.LevelReplication stores them as cluster-wide
	// defaults, and from then on decisions read those defaults from the image.
	UncleanElection   bool
	MinInsyncReplicas int32
	// AutoBalance is the controller's static cluster.balance.auto; nil if it is not set.
	AutoBalance *bool
	// DeletionDisabled rejects the deletion of topics, whichever broker forwards it.
	DeletionDisabled bool
	// TopicDefaults returns the default settings of a topic; nil means config.DefaultTopic.
	TopicDefaults func() config.Topic
	// LogEnds returns the log ends of a partition's replicas, keyed by broker id, for an election that must
	// compare logs. It returns false while it is still waiting for replicas to report, which postpones the
	// election. If LogEnds is nil, the first available candidate is elected.
	LogEnds func(Inquiry) (map[int32]LogEnd, bool)
	// Absent is the set of absent brokers: they are still unfenced in the image, but their heartbeats have
	// stopped arriving, so they may be dead.
	Absent map[int32]bool
	// Features are the features that the controller supports; nil stands for metadata.SupportedFeatures.
	Features []metadata.FeatureRange
	// Limits bound one decision. A zero field means the value in DefaultLimits.
	Limits Limits
	// Mutations is the client's partition mutation quota, or nil if the client has none. The decision adds the
	// partitions that it creates or deletes to Mutations.Done.
	Mutations *Mutations
}

// Inquiry is a request for the log ends of a partition's replicas. The partition has no leader in LeaderEpoch,
// so the logs do not change while they are compared.
type Inquiry struct {
	Topic       metadata.ID
	Partition   int32
	LeaderEpoch int32
	Replicas    []int32
	// Patient means that the inquiry keeps waiting, up to a timeout, for members of Replicas that fail to
	// respond.
	Patient bool
	// Members means that Replicas lists the available members of the ISR and ELR (eligible leader replicas). Down
	// is then the number of unavailable members to wait for.
	Members bool
	Down    int
}

// Enough reports whether the log ends received so far identify a replica with all committed records, whatever
// the other replicas report. It always returns false if q.Members is not set.
//
// Every member of the ISR and ELR should have all records, but a disk may have been replaced by an older copy,
// or may have lost writes. One response is enough if it has Kept set. Otherwise two are needed, at least one
// with a usable log: if only one of the two disks is faulty, the longer usable log is complete.
func (q *Inquiry) Enough(ends map[int32]LogEnd) bool {
	responses, usable := 0, 0
	for _, b := range q.Replicas {
		end, ok := ends[b]
		switch {
		case !ok:
		case end.Kept:
			return q.Members
		case end.Failed:
			responses++
		default:
			responses, usable = responses+1, usable+1
		}
	}
	return q.Members && responses > 1 && usable > 0
}

// LogEnd is the end of a replica's log. Epoch is the leader epoch of the last record, and is negative if the
// log is empty. Of two logs with records, the one with the higher Epoch is more recent, whatever their offsets.
type LogEnd struct {
	Epoch  int32
	Offset int64
	Start  int64 // log start offset; if the ends are equal, the higher start reflects more deletions
	// Kept means that the log is known to have every record that it had when the replica was last in sync. It is
	// false if the broker cannot be sure of that, for example after an unclean shutdown.
	Kept bool
	// Failed means that the broker cannot use the log. The other fields are then meaningless.
	Failed bool
}

func (a LogEnd) compare(b LogEnd) int {
	return cmp.Or(cmp.Compare(a.Epoch, b.Epoch), cmp.Compare(a.Offset, b.Offset), cmp.Compare(a.Start, b.Start))
}

// compareMembers is like compare, but for members of the ISR and ELR. If either log is empty, and so has no
// epoch, the offsets decide: a member had all records until retention deleted them, so its end offset still
// shows its progress.
func (a LogEnd) compareMembers(b LogEnd) int {
	if a.Epoch < 0 || b.Epoch < 0 {
		return cmp.Or(cmp.Compare(a.Offset, b.Offset), cmp.Compare(a.Epoch, b.Epoch))
	}
	return a.compare(b)
}

// Limits bound one decision.
type Limits struct {
	// EntryBytes bounds the size of the records of one decision.
	EntryBytes int
	// Partitions is how many partitions one request may create, and how many topics it may delete.
	Partitions int
	// Resources bounds each of three counts: the groups, client metrics subscriptions and brokers with settings;
	// the entities with client quotas; and the user credentials.
	Resources int
	// ACLs bounds the number of ACLs in the cluster.
	ACLs int
}

// DefaultLimits returns the limits that apply in production.
func DefaultLimits() Limits {
	return Limits{EntryBytes: metadata.MaxEntryBytes, Partitions: 10_000, Resources: 10_000, ACLs: 100_000}
}

// Decide returns the records for cmd, and the response to send once they are applied. If there are no records,
// the response is valid as soon as img is known to be committed. To put several decisions into one metadata log
// entry, pass the image of a metadata.Draft to which the records of the earlier decisions were applied.
func Decide(img *metadata.Image, cmd *clusterv1.Command, env Env) ([]*metadatav1.Record, *clusterv1.Answer) {
	if response := retryResponse(img, cmd); response != nil {
		return nil, response
	}
	d := newDecision(img, env)
	response, err := d.decide(cmd)
	if err != nil {
		return nil, &clusterv1.Answer{Code: int32(err.Code), Message: err.Message}
	}
	if err := d.finish(cmd, response); err != nil {
		return nil, &clusterv1.Answer{Code: int32(err.Code), Message: err.Message}
	}
	env.Mutations.throttle(response)
	return d.records, response
}

func (d *decision) decide(cmd *clusterv1.Command) (*clusterv1.Answer, *metadata.Error) {
	switch k := cmd.GetKind().(type) {
	case *clusterv1.Command_CreateTopics:
		return d.createTopics(k.CreateTopics)
	case *clusterv1.Command_RestoreTopic:
		return d.restoreTopic(k.RestoreTopic)
	case *clusterv1.Command_CompleteRestore:
		return d.completeRestore(k.CompleteRestore)
	case *clusterv1.Command_DeleteTopics:
		return d.deleteTopics(k.DeleteTopics)
	case *clusterv1.Command_CreatePartitions:
		return d.createPartitions(k.CreatePartitions)
	case *clusterv1.Command_AllocateProducerIds:
		return d.allocateProducerIDs(k.AllocateProducerIds)
	case *clusterv1.Command_AlterConfigs:
		return d.alterConfigs(k.AlterConfigs)
	case *clusterv1.Command_AlterClientQuotas:
		return d.alterClientQuotas(k.AlterClientQuotas)
	case *clusterv1.Command_AlterScramCredentials:
		return d.alterScramCredentials(k.AlterScramCredentials)
	case *clusterv1.Command_CreateAcls:
		return d.createACLs(k.CreateAcls)
	case *clusterv1.Command_DeleteAcls:
		return d.deleteACLs(k.DeleteAcls)
	case *clusterv1.Command_UpdateFeatures:
		return d.updateFeatures(k.UpdateFeatures)
	case *clusterv1.Command_ElectLeaders:
		return d.electLeaders(k.ElectLeaders)
	case *clusterv1.Command_AlterPartitionReassignments:
		return d.alterPartitionReassignments(k.AlterPartitionReassignments)
	case *clusterv1.Command_SetNodeStates:
		return d.setNodeStates(k.SetNodeStates)
	case *clusterv1.Command_SetRebalancing:
		return d.setRebalancing(k.SetRebalancing)
	case *clusterv1.Command_FinishImport:
		return d.finishImport()
	}
	return d.decideOperation(cmd)
}

// decideOperation decides the reports of brokers, and the commands that keep the cluster running.
func (d *decision) decideOperation(cmd *clusterv1.Command) (*clusterv1.Answer, *metadata.Error) {
	switch k := cmd.GetKind().(type) {
	case *clusterv1.Command_RegisterBroker:
		return d.registerBroker(k.RegisterBroker)
	case *clusterv1.Command_FenceBroker:
		return d.fenceBroker(k.FenceBroker)
	case *clusterv1.Command_UnfenceBroker:
		return d.unfenceBroker(k.UnfenceBroker)
	case *clusterv1.Command_ShutdownBroker:
		return d.shutdownBroker(k.ShutdownBroker)
	case *clusterv1.Command_AssignDirectories:
		return d.assignDirectories(k.AssignDirectories)
	case *clusterv1.Command_AlterPartition:
		return d.alterPartition(k.AlterPartition)
	case *clusterv1.Command_FailReplicas:
		return d.failReplicas(k.FailReplicas)
	case *clusterv1.Command_SetDirectories:
		return d.setDirectories(k.SetDirectories)
	case *clusterv1.Command_SetStorage:
		return d.setStorage(k.SetStorage)
	case *clusterv1.Command_CommitTier:
		return d.commitTier(k.CommitTier)
	case *clusterv1.Command_TrimTier:
		return d.trimTier(k.TrimTier)
	case *clusterv1.Command_RegisterStore:
		return d.registerStore(k.RegisterStore)
	case *clusterv1.Command_CommitBackup:
		return d.commitBackup(k.CommitBackup)
	case *clusterv1.Command_AnnounceRegistry:
		return d.announceRegistry(k.AnnounceRegistry)
	case *clusterv1.Command_ReserveSchemaIds:
		return d.reserveSchemaIDs(k.ReserveSchemaIds), nil
	case *clusterv1.Command_RenewStoreOwner:
		return d.renewStoreOwner(k.RenewStoreOwner)
	case *clusterv1.Command_AdoptStore:
		return d.adoptStore(k.AdoptStore)
	case *clusterv1.Command_FormCluster:
		return d.formCluster(k.FormCluster)
	case *clusterv1.Command_ActivateController:
		return d.activateController(k.ActivateController)
	case *clusterv1.Command_RepairPartitions:
		return d.repairPartitions()
	case *clusterv1.Command_AdmitNode:
		return d.admitNode(k.AdmitNode)
	case *clusterv1.Command_UnregisterBroker:
		return d.unregisterBroker(k.UnregisterBroker)
	}
	return d.decideMirroring(cmd)
}

func (d *decision) decideMirroring(cmd *clusterv1.Command) (*clusterv1.Answer, *metadata.Error) {
	switch k := cmd.GetKind().(type) {
	case *clusterv1.Command_PutMirror:
		return d.putMirror(k.PutMirror)
	case *clusterv1.Command_DeleteMirror:
		return d.deleteMirror(k.DeleteMirror)
	case *clusterv1.Command_SyncMirrorEntries:
		return d.syncMirrorEntries(k.SyncMirrorEntries)
	case *clusterv1.Command_AdoptMirrorEntries:
		return d.adoptMirrorEntries(k.AdoptMirrorEntries)
	case *clusterv1.Command_ChangeMirror:
		return d.changeMirror(k.ChangeMirror)
	case *clusterv1.Command_ReverseMirrorTopic:
		return d.reverseMirrorTopic(k.ReverseMirrorTopic)
	case *clusterv1.Command_SyncMirrorTopic:
		return d.syncMirrorTopic(k.SyncMirrorTopic)
	case *clusterv1.Command_FinishPromotion:
		return d.finishPromotion(k.FinishPromotion)
	case *clusterv1.Command_SetMirrorFindings:
		return d.setMirrorFindings(k.SetMirrorFindings)
	case *clusterv1.Command_SetOffsetsAhead:
		return d.setOffsetsAhead(k.SetOffsetsAhead)
	case *clusterv1.Command_ReportMirror:
		return d.reportMirror(k.ReportMirror)
	}
	return nil, metadata.Errorf(metadata.CodeUnsupportedVersion,
		"the controller does not support this command because it runs an older version than the broker that sent it; upgrade all nodes")
}

// decision gathers the records of one command.
type decision struct {
	env Env
	// img includes the records passed to apply. The first call of apply creates draft, and points img to its
	// image.
	img     *metadata.Image
	draft   *metadata.Draft
	records []*metadatav1.Record
	bytes   int
	more    bool
	// dropped, returned and rolledBack are set only by a registration. See the same fields of election.
	dropped, returned *metadata.Broker
	rolledBack        []metadata.ID
}

func newDecision(img *metadata.Image, env Env) *decision {
	limits := DefaultLimits()
	if env.Limits.EntryBytes == 0 {
		env.Limits.EntryBytes = limits.EntryBytes
	}
	if env.Limits.Partitions == 0 {
		env.Limits.Partitions = limits.Partitions
	}
	if env.Limits.Resources == 0 {
		env.Limits.Resources = limits.Resources
	}
	if env.Limits.ACLs == 0 {
		env.Limits.ACLs = limits.ACLs
	}
	return &decision{env: env, img: img}
}

// emitAndApply adds recs to the decision and to img.
func (d *decision) emitAndApply(recs ...*metadatav1.Record) {
	d.emit(recs...)
	d.apply(recs...)
}

// apply adds recs to img, for the rest of the decision.
func (d *decision) apply(recs ...*metadatav1.Record) {
	if d.draft == nil {
		d.draft = metadata.NewDraft(d.img)
		d.img = d.draft.Image()
	}
	d.draft.Apply(recs)
}

// emit adds recs to the decision. Without apply, the rest of the decision does not see them.
func (d *decision) emit(recs ...*metadatav1.Record) {
	d.records = append(d.records, recs...)
	d.bytes += metadata.RecordsSize(recs)
}

// fits reports whether recs still fit into the metadata log entry. If they do not, fits sets d.more, so that the
// command is decided again for the next entry.
func (d *decision) fits(recs ...*metadatav1.Record) bool {
	if d.bytes+metadata.RecordsSize(recs) <= d.env.Limits.EntryBytes {
		return true
	}
	d.more = true
	return false
}

// ok returns a successful response without content. Its More field is set if the command must be decided again.
func (d *decision) ok() *clusterv1.Answer { return &clusterv1.Answer{More: d.more} }

// retryResponse returns the stored response to a command with Traits.Once that has already run. It returns a
// rejection if the request id is malformed, is too old for its response to be stored, or comes from a process
// that is not the node's registered one. Otherwise it returns nil, and the command must be decided.
func retryResponse(img *metadata.Image, cmd *clusterv1.Command) *clusterv1.Answer {
	id := cmd.GetRequestId()
	if !TraitsOf(cmd).Once || id == nil {
		return nil
	}
	incarnation, ok := toID(id.GetIncarnation())
	if !ok {
		return reject(metadata.CodeInvalidRequest, "the incarnation in a request id has %d bytes instead of 16", len(id.GetIncarnation()))
	}
	r, overwritten := img.Result(id.GetNode(), incarnation, id.GetSequence())
	switch {
	case r != nil:
		return withNewIndex(r.Answer, r.Index)
	case overwritten:
		return reject(metadata.CodeRequestTimedOut,
			"request %d of node %d is too old: its response is no longer stored, so its outcome is unknown", id.GetSequence(), id.GetNode())
	}
	// The stored responses of a node's process (incarnation) are deleted when a response for another incarnation
	// is stored. A late request of an old process could therefore run a second time, and would delete the
	// responses of the current process.
	if b := img.Broker(id.GetNode()); b != nil && b.Incarnation != incarnation {
		return reject(metadata.CodeStaleBrokerEpoch,
			"the request comes from a process that is not the registered incarnation of node %d; register first", id.GetNode())
	}
	return nil
}

// finish adds the record that stores the response of a command with Traits.Once. It also rejects any command
// whose records do not fit into one entry, because a larger entry could not be replicated, and would block all
// later entries. The response to a command without records is not stored, because deciding it again is
// harmless.
func (d *decision) finish(cmd *clusterv1.Command, response *clusterv1.Answer) *metadata.Error {
	if len(d.records) == 0 {
		return nil
	}
	if TraitsOf(cmd).Once && cmd.GetRequestId() != nil && !response.GetMore() {
		// Store a copy, because the caller writes the entry's index into the original.
		d.emit(metadata.NewResult(cmd.GetRequestId(), withNewIndex(response, 0)))
	}
	return d.tooLarge()
}

// tooLarge returns an error if the records so far do not fit into one entry. Commands that can produce very many
// records call it as they go, because a long decision blocks all other commands.
func (d *decision) tooLarge() *metadata.Error {
	if d.bytes <= d.env.Limits.EntryBytes {
		return nil
	}
	return metadata.Errorf(metadata.CodePolicyViolation,
		"the request needs %d bytes of metadata, but one log entry holds %d; split it into smaller requests", d.bytes, d.env.Limits.EntryBytes)
}

// withNewIndex returns a copy of a with another index. The copy shares the content, which is immutable.
func withNewIndex(a *clusterv1.Answer, index uint64) *clusterv1.Answer {
	return &clusterv1.Answer{Code: a.GetCode(), Message: a.GetMessage(), Index: index, More: a.GetMore(), Kind: a.GetKind()}
}

func reject(code int16, format string, args ...any) *clusterv1.Answer {
	err := metadata.Errorf(code, format, args...)
	return &clusterv1.Answer{Code: int32(err.Code), Message: err.Message}
}

// toID converts b to an id, and reports whether b has exactly 16 bytes.
func toID(b []byte) (metadata.ID, bool) {
	var id metadata.ID
	return id, copy(id[:], b) == len(b) && len(b) == len(id)
}
