package controller

import (
	"reflect"

	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// Class is the priority of a command; lower values go first. A flood of client commands must not delay the
// fencing of a dead broker.
type Class int

const (
	// ClassUrgent is for fencing, for reports and repairs that change leaders or ISRs, and for the first
	// commands of a new controller.
	ClassUrgent Class = iota
	// ClassBroker is for registrations and the brokers' other requests that are not urgent.
	ClassBroker
	// ClassClient is for administrative commands, whether a client or the cluster issues them. It has the lowest priority.
	ClassClient
	// Classes is the number of classes.
	Classes
)

// String returns the label of the class in metrics.
func (c Class) String() string { return [Classes]string{"urgent", "broker", "client"}[c] }

// Traits determine how a kind of command is accepted, queued and retried.
type Traits struct {
	Class Class
	// Forwarded means that the controller accepts the command from other nodes.
	Forwarded bool
	// Once means that a retry must not repeat the command, so its response is stored in the metadata.
	Once bool
	// ChangesAccess means that the command can revoke a permission or a credential. The broker then responds only
	// after its own image has the change.
	ChangesAccess bool

	sender        func(*clusterv1.Command) int32 // see Sender
	awaitsBrokers func(*clusterv1.Command) bool  // see AwaitsBrokers
}

// commands has a row for every kind of command.
var commands = map[reflect.Type]Traits{
	// Administrative requests that brokers forward to the controller.
	kind[clusterv1.Command_CreateTopics](): {
		Class: ClassClient, Forwarded: true, Once: true,
		awaitsBrokers: func(c *clusterv1.Command) bool { return !c.GetCreateTopics().GetValidateOnly() },
	},
	kind[clusterv1.Command_RestoreTopic](): {
		Class: ClassClient, Forwarded: true, Once: true,
		awaitsBrokers: always,
	},
	kind[clusterv1.Command_CreatePartitions](): {
		Class: ClassClient, Forwarded: true, Once: true,
		awaitsBrokers: func(c *clusterv1.Command) bool { return !c.GetCreatePartitions().GetValidateOnly() },
	},
	kind[clusterv1.Command_DeleteTopics]():                {Class: ClassClient, Forwarded: true, Once: true},
	kind[clusterv1.Command_AlterConfigs]():                {Class: ClassClient, Forwarded: true, Once: true},
	kind[clusterv1.Command_AlterClientQuotas]():           {Class: ClassClient, Forwarded: true},
	kind[clusterv1.Command_UpdateFeatures]():              {Class: ClassClient, Forwarded: true},
	kind[clusterv1.Command_FinishImport]():                {Class: ClassClient, Forwarded: true},
	kind[clusterv1.Command_ElectLeaders]():                {Class: ClassClient, Forwarded: true},
	kind[clusterv1.Command_AlterPartitionReassignments](): {Class: ClassClient, Forwarded: true, Once: true, awaitsBrokers: always},
	kind[clusterv1.Command_AlterScramCredentials]():       {Class: ClassClient, Forwarded: true, Once: true, ChangesAccess: true},
	kind[clusterv1.Command_CreateAcls]():                  {Class: ClassClient, Forwarded: true, Once: true, ChangesAccess: true},
	kind[clusterv1.Command_DeleteAcls]():                  {Class: ClassClient, Forwarded: true, Once: true, ChangesAccess: true},
	kind[clusterv1.Command_SetNodeStates]():               {Class: ClassClient, Forwarded: true, Once: true, awaitsBrokers: always},
	kind[clusterv1.Command_SetRebalancing]():              {Class: ClassClient, Forwarded: true, Once: true},
	kind[clusterv1.Command_AdoptStore]():                  {Class: ClassClient, Forwarded: true},
	kind[clusterv1.Command_PutMirror]():                   {Class: ClassClient, Forwarded: true, Once: true},
	kind[clusterv1.Command_DeleteMirror]():                {Class: ClassClient, Forwarded: true, Once: true},
	kind[clusterv1.Command_ChangeMirror]():                {Class: ClassClient, Forwarded: true, Once: true},
	kind[clusterv1.Command_ReverseMirrorTopic]():          {Class: ClassClient, Forwarded: true, Once: true},
	kind[clusterv1.Command_AdoptMirrorEntries]():          {Class: ClassClient, Forwarded: true},
	kind[clusterv1.Command_SyncMirrorTopic]():             {Class: ClassClient, Forwarded: true},

	// Requests of brokers.
	kind[clusterv1.Command_FinishPromotion]():   {Class: ClassBroker, Forwarded: true},
	kind[clusterv1.Command_SetMirrorFindings](): {Class: ClassBroker, Forwarded: true},
	kind[clusterv1.Command_SetOffsetsAhead]():   {Class: ClassBroker, Forwarded: true},
	kind[clusterv1.Command_ReportMirror](): {
		Class: ClassBroker, Forwarded: true,
		sender: func(c *clusterv1.Command) int32 { return c.GetReportMirror().GetBrokerId() },
	},
	kind[clusterv1.Command_AllocateProducerIds](): {Class: ClassBroker, Forwarded: true, Once: true},
	kind[clusterv1.Command_AssignDirectories](): {
		Class: ClassBroker, Forwarded: true,
		sender: func(c *clusterv1.Command) int32 { return c.GetAssignDirectories().GetBrokerId() },
	},
	kind[clusterv1.Command_SetDirectories](): {
		Class: ClassUrgent, Forwarded: true,
		sender: func(c *clusterv1.Command) int32 { return c.GetSetDirectories().GetBrokerId() },
	},
	kind[clusterv1.Command_AlterPartition](): {
		Class: ClassUrgent, Forwarded: true,
		sender: func(c *clusterv1.Command) int32 { return c.GetAlterPartition().GetBrokerId() },
	},
	kind[clusterv1.Command_FailReplicas](): {
		Class: ClassUrgent, Forwarded: true,
		sender: func(c *clusterv1.Command) int32 { return c.GetFailReplicas().GetBrokerId() },
	},
	kind[clusterv1.Command_CompleteRestore](): {
		Class: ClassBroker, Forwarded: true,
		sender: func(c *clusterv1.Command) int32 { return c.GetCompleteRestore().GetBrokerId() },
	},
	kind[clusterv1.Command_CommitTier](): {
		Class: ClassBroker, Forwarded: true,
		sender: func(c *clusterv1.Command) int32 { return c.GetCommitTier().GetLeader().GetBrokerId() },
	},
	kind[clusterv1.Command_TrimTier](): {
		Class: ClassBroker, Forwarded: true,
		sender: func(c *clusterv1.Command) int32 { return c.GetTrimTier().GetLeader().GetBrokerId() },
	},
	kind[clusterv1.Command_RegisterStore](): {
		Class: ClassBroker, Forwarded: true,
		sender: func(c *clusterv1.Command) int32 { return c.GetRegisterStore().GetBrokerId() },
	},
	kind[clusterv1.Command_AnnounceRegistry](): {
		Class: ClassBroker, Forwarded: true,
		sender: func(c *clusterv1.Command) int32 { return c.GetAnnounceRegistry().GetBrokerId() },
	},
	kind[clusterv1.Command_ReserveSchemaIds](): {Class: ClassBroker, Forwarded: true},
	kind[clusterv1.Command_RenewStoreOwner](): {
		Class: ClassBroker, Forwarded: true,
		sender: func(c *clusterv1.Command) int32 { return c.GetRenewStoreOwner().GetBrokerId() },
	},
	kind[clusterv1.Command_CommitBackup](): {
		Class: ClassBroker, Forwarded: true,
		sender: func(c *clusterv1.Command) int32 { return c.GetCommitBackup().GetBrokerId() },
	},

	// Commands that the controller issues, on its own or for a registration, heartbeat or membership RPC.
	kind[clusterv1.Command_RegisterBroker]():     {Class: ClassBroker},
	kind[clusterv1.Command_UnfenceBroker]():      {Class: ClassBroker},
	kind[clusterv1.Command_ShutdownBroker]():     {Class: ClassBroker},
	kind[clusterv1.Command_FenceBroker]():        {Class: ClassUrgent},
	kind[clusterv1.Command_SetStorage]():         {Class: ClassUrgent},
	kind[clusterv1.Command_FormCluster]():        {Class: ClassUrgent},
	kind[clusterv1.Command_ActivateController](): {Class: ClassUrgent},
	kind[clusterv1.Command_RepairPartitions]():   {Class: ClassUrgent},
	kind[clusterv1.Command_AdmitNode]():          {Class: ClassClient},
	kind[clusterv1.Command_UnregisterBroker]():   {Class: ClassClient},
	kind[clusterv1.Command_SyncMirrorEntries]():  {Class: ClassClient},
}

func kind[T any]() reflect.Type { return reflect.TypeFor[*T]() }

// TraitsOf returns the traits of a command. A kind from a newer version has the lowest priority and no other trait.
func TraitsOf(cmd *clusterv1.Command) Traits {
	if t, ok := commands[reflect.TypeOf(cmd.GetKind())]; ok {
		return t
	}
	return Traits{Class: ClassClient}
}

// Sender returns the id of the node that cmd claims to come from. ok is false if cmd names no sender.
func Sender(cmd *clusterv1.Command) (node int32, ok bool) {
	if sender := TraitsOf(cmd).sender; sender != nil {
		return sender(cmd), true
	}
	return cmd.GetRequestId().GetNode(), cmd.GetRequestId() != nil
}

// AwaitsBrokers reports whether the submitting broker waits for the other brokers to apply cmd. The client's next
// request depends on the change and may reach any of them: it writes to a new partition, plans replicas for an
// uncordoned node, or waits for the end of a reassignment.
func AwaitsBrokers(cmd *clusterv1.Command) bool {
	awaits := TraitsOf(cmd).awaitsBrokers
	return awaits != nil && awaits(cmd)
}

func always(*clusterv1.Command) bool { return true }
