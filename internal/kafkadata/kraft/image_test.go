package kraft

import "testing"

func imageOf(t *testing.T, data ...any) *Image {
	t.Helper()
	m := NewImage()
	for _, d := range data {
		check(t, m.Apply(Record{Data: d}))
	}
	return m
}

// TestApply covers the changes that the recorded Kafka runs lack.
func TestApply(t *testing.T) {
	a, dirs := Topic{Name: "a"}, []UUID{{1}}
	user, client := QuotaEntity{"user", new("")}, QuotaEntity{"client-id", nil}
	for name, c := range map[string]struct{ log, want []any }{
		"the same leader again": {
			[]any{a, Partition{Leader: 1}, PartitionChange{Leader: 1, LeaderRecoveryState: 1}, PartitionChange{Leader: SameLeader, LeaderRecoveryState: SameRecoveryState}},
			[]any{a, Partition{Leader: 1, LeaderEpoch: 1, PartitionEpoch: 2, LeaderRecoveryState: 1}},
		},
		"clear every ELR": {
			[]any{a, Partition{LastKnownELR: []int32{1}}, Partition{PartitionID: 1, LastKnownELR: []int32{}}, ClearELR{}},
			[]any{a, Partition{PartitionEpoch: 1}, Partition{PartitionID: 1}},
		},
		"fence and cordon": {
			[]any{RegisterBroker{}, BrokerRegistrationChange{LogDirs: dirs, CordonedLogDirs: dirs}, FenceBroker{}},
			[]any{RegisterBroker{Fenced: true, LogDirs: dirs, CordonedLogDirs: dirs}},
		},
		"unfence":    {[]any{RegisterBroker{Fenced: true}, UnfenceBroker{}}, []any{RegisterBroker{}}},
		"controller": {[]any{RegisterController{ControllerID: 1}, UnregisterController{1}}, nil},
		"token":      {[]any{DelegationToken{TokenID: "t"}, RemoveDelegationToken{"t"}}, nil},
		"features":   {[]any{FeatureLevel{"f", 1}, FeatureLevel{"f", 0}, FeatureLevel{"kraft.version", 1}}, nil},
		"reordered entity": {
			[]any{ClientQuota{Entity: []QuotaEntity{user, client}}, ClientQuota{Entity: []QuotaEntity{client, user}, Remove: true}}, nil,
		},
		"default entity": {
			[]any{ClientQuota{Entity: []QuotaEntity{user}}, ClientQuota{Entity: []QuotaEntity{{"user", nil}}, Remove: true}},
			[]any{ClientQuota{Entity: []QuotaEntity{user}}},
		},
	} {
		equal(t, name, imageOf(t, c.want...), imageOf(t, c.log...))
	}
}

func TestApplyRejectsContradictions(t *testing.T) {
	for _, data := range []any{
		Topic{"a", UUID{1}},
		Topic{Name: "b"},
		RemoveTopic{UUID{1}},
		Partition{TopicID: UUID{1}},
		PartitionChange{},
		ClearELR{"b"},
		FenceBroker{ID: 1},
		FenceBroker{Epoch: 1},
	} {
		m, r := imageOf(t, Topic{Name: "a"}, RegisterBroker{}), Record{Data: data}
		wantError(t, r.Type(), ErrInconsistent, m.Apply(r))
		equal(t, r.Type(), imageOf(t, Topic{Name: "a"}, RegisterBroker{}), m)
	}
}

func TestSnapshotAfterFeatureChanges(t *testing.T) {
	m := imageOf(t, FeatureLevel{"a", 1}, RegisterBroker{}, Topic{}, DelegationToken{}, ZkMigrationState{3},
		Partition{Replicas: []int32{1, 2}, EligibleLeaderReplicas: []int32{2}}, FeatureLevel{metadataVersion, 23})
	equal(t, "records", []Record{
		{0, SnapshotHeader{7}},
		{0, FeatureLevel{metadataVersion, 23}},
		{0, FeatureLevel{"a", 1}},
		{0, ZkMigrationState{3}},
		{3, RegisterBroker{}},
		{0, Topic{}},
		{2, Partition{Replicas: []int32{1, 2}, Directories: []UUID{{}, {}}}},
		{0, DelegationToken{}},
		{0, SnapshotFooter{}},
	}, m.Snapshot(7))
}
