package broker

import (
	"reflect"
	"testing"

	decisions "github.com/chronik-stream/chronik/internal/controller"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// auditExamples has commands that make one change each.
var auditExamples = []*clusterv1.Command{
	{Kind: &clusterv1.Command_CreateTopics{CreateTopics: &clusterv1.CreateTopics{Topics: []*clusterv1.CreateTopics_Topic{{Name: "x"}}}}},
	{Kind: &clusterv1.Command_DeleteTopics{DeleteTopics: &clusterv1.DeleteTopics{Topics: []*clusterv1.DeleteTopics_Topic{{Name: "x"}}}}},
	{Kind: &clusterv1.Command_CreatePartitions{CreatePartitions: &clusterv1.CreatePartitions{Topics: []*clusterv1.CreatePartitions_Topic{{Name: "x"}}}}},
	{Kind: &clusterv1.Command_AlterConfigs{AlterConfigs: &clusterv1.AlterConfigs{Resources: []*clusterv1.AlterConfigs_Resource{{Name: "x", Replace: true}}}}},
	{Kind: &clusterv1.Command_AlterClientQuotas{AlterClientQuotas: &clusterv1.AlterClientQuotas{Entries: []*clusterv1.AlterClientQuotas_Entry{{Entity: &clusterv1.QuotaEntity{}, Changes: []*clusterv1.QuotaValue{{Key: "x"}}}}}}},
	{Kind: &clusterv1.Command_AlterScramCredentials{AlterScramCredentials: &clusterv1.AlterScramCredentials{Removals: []*clusterv1.AlterScramCredentials_Removal{{User: "x"}}}}},
	{Kind: &clusterv1.Command_CreateAcls{CreateAcls: &clusterv1.CreateAcls{Acls: []*clusterv1.Acl{{Name: "x"}}}}},
	{Kind: &clusterv1.Command_DeleteAcls{DeleteAcls: &clusterv1.DeleteAcls{Filters: []*clusterv1.DeleteAcls_Filter{{}}}}},
	{Kind: &clusterv1.Command_FinishImport{FinishImport: &clusterv1.FinishImport{}}},
	{Kind: &clusterv1.Command_UpdateFeatures{UpdateFeatures: &clusterv1.UpdateFeatures{Updates: []*clusterv1.UpdateFeatures_Update{{Name: "x"}}}}},
	{Kind: &clusterv1.Command_AlterPartitionReassignments{AlterPartitionReassignments: &clusterv1.AlterPartitionReassignments{
		Topics: []*clusterv1.AlterPartitionReassignments_Topic{{Name: "x", Partitions: []*clusterv1.AlterPartitionReassignments_Partition{{}}}},
	}}},
	{Kind: &clusterv1.Command_ElectLeaders{ElectLeaders: &clusterv1.ElectLeaders{Topics: []*clusterv1.ElectLeaders_Topic{{Name: "x", Partitions: []int32{0}}}}}},
	{Kind: &clusterv1.Command_ElectLeaders{ElectLeaders: &clusterv1.ElectLeaders{All: true, Unclean: true}}},
	{Kind: &clusterv1.Command_SetNodeStates{SetNodeStates: &clusterv1.SetNodeStates{NodeIds: []int32{1}}}},
	{Kind: &clusterv1.Command_SetRebalancing{SetRebalancing: &clusterv1.SetRebalancing{}}},
	{Kind: &clusterv1.Command_RestoreTopic{RestoreTopic: &clusterv1.RestoreTopic{Name: "x"}}},
	{Kind: &clusterv1.Command_AdoptStore{AdoptStore: &clusterv1.AdoptStore{}}},
	{Kind: &clusterv1.Command_PutMirror{PutMirror: &clusterv1.PutMirror{}}},
	{Kind: &clusterv1.Command_DeleteMirror{DeleteMirror: &clusterv1.DeleteMirror{}}},
	{Kind: &clusterv1.Command_ChangeMirror{ChangeMirror: &clusterv1.ChangeMirror{}}},
	{Kind: &clusterv1.Command_AdoptMirrorEntries{AdoptMirrorEntries: &clusterv1.AdoptMirrorEntries{}}},
	{Kind: &clusterv1.Command_SyncMirrorTopic{SyncMirrorTopic: &clusterv1.SyncMirrorTopic{}}},
	{Kind: &clusterv1.Command_ReverseMirrorTopic{ReverseMirrorTopic: &clusterv1.ReverseMirrorTopic{}}},
}

func TestEveryClientCommandIsAudited(t *testing.T) {
	covered := map[reflect.Type]bool{}
	for _, cmd := range auditExamples {
		covered[reflect.TypeOf(cmd.GetKind())] = true
		if n := len(possibleChanges(cmd)); n != 1 {
			t.Errorf("%v: %d changes, want 1", cmd, n)
		}
	}
	kinds := new(clusterv1.Command).ProtoReflect().Descriptor().Oneofs().ByName("kind").Fields()
	for i := range kinds.Len() {
		cmd := new(clusterv1.Command)
		cmd.ProtoReflect().Mutable(kinds.Get(i))
		if traits := decisions.TraitsOf(cmd); traits.Forwarded && traits.Class == decisions.ClassClient && !covered[reflect.TypeOf(cmd.GetKind())] {
			t.Errorf("%s is not audited: add it to changes, assumed and auditExamples", kinds.Get(i).Name())
		}
	}
}
