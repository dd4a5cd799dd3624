package controller

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/security/acl"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

func TestAMirrorChangesOnlyItsOwnEntries(t *testing.T) {
	img := metadata.Empty()
	apply := func(records ...*metadata.Record) {
		t.Helper()
		var snapshot bytes.Buffer
		img, _ = img.Apply(img.Index()+1, records)
		err := metadata.WriteSnapshot(&snapshot, img)
		if err == nil {
			img, err = metadata.ReadSnapshot(&snapshot)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	// sync sets an entry, or removes it with a negative value, and checks the outcome.
	sync := func(mirror string, e metadata.MirrorEntry, value float64, want float64, wantOwner string) {
		t.Helper()
		records, answer := Decide(img, &clusterv1.Command{Kind: &clusterv1.Command_SyncMirrorEntries{SyncMirrorEntries: &clusterv1.SyncMirrorEntries{
			Mirror: mirror, Changes: []*clusterv1.SyncMirrorEntries_Change{{Entry: e.Message(), Value: value, Remove: value < 0}},
		}}}, Env{})
		apply(records...)
		got, exists := img.Entry(e)
		if !exists {
			got = -1
		}
		if got != want || img.EntryOwner(e) != wantOwner || answer.GetCode() != 0 {
			t.Errorf("the %v is %v and belongs to %q, want %v and %q; answer: %v", e, got, img.EntryOwner(e), want, wantOwner, answer)
		}
	}
	put := func(name string, closed bool) {
		apply(metadata.MirrorRecord(&clusterv1.Mirror{Name: name, Acls: true, Quotas: true, Closed: closed}))
	}
	for _, f := range metadata.SupportedFeatures() {
		apply(metadata.FeatureRecord(f.Name, f.Max))
	}
	put("a", false)
	put("b", false)

	quota := metadata.MirrorEntry{Entity: metadata.QuotaEntity{User: metadata.QuotaName{Set: true}}, Quota: "producer_byte_rate"}
	sync("a", quota, 1, 1, "a")
	sync("a", quota, 2, 2, "a")
	sync("b", quota, 3, 2, "a")
	sync("a", quota, -1, -1, "")
	sync("a", quota, 4, 4, "a")
	apply(metadata.ClientQuotaRecord(quota.Entity, map[string]*float64{quota.Quota: new(5.0)})) // by an operator
	sync("a", quota, 6, 5, "")
	sync("a", quota, -1, 5, "")

	rule := metadata.MirrorEntry{ACL: acl.Binding{
		Resource: acl.Topic, Pattern: acl.Literal, Name: "t", Principal: "User:u", Host: "*", Operation: acl.Read, Permission: acl.Allow,
	}}
	sync("a", rule, 0, 0, "a")
	sync("b", rule, -1, 0, "a")
	apply(metadata.RemovedACLRecord(rule.ACL), metadata.ACLRecord(rule.ACL))
	sync("a", rule, -1, 0, "")
	apply(metadata.RemovedACLRecord(rule.ACL))
	sync("a", rule, 0, 0, "a")
	put("a", true) // all topics are cut over
	sync("a", rule, -1, 0, "a")
	apply(metadata.MirrorRemovedRecord("a"))
	put("a", false)
	sync("a", rule, -1, 0, "")
}

func TestAMirrorRemembersThatItHasAdoptedEntries(t *testing.T) {
	e := metadata.MirrorEntry{ACL: acl.Binding{
		Resource: acl.Topic, Pattern: acl.Literal, Name: "t", Principal: "User:u", Host: "*", Operation: acl.Read, Permission: acl.Allow,
	}}
	m := &clusterv1.Mirror{Name: "m"}
	img, _ := metadata.Empty().Apply(1, []*metadata.Record{
		metadata.FeatureRecord(metadata.MirrorVersion, metadata.LevelStandby), metadata.MirrorRecord(m), metadata.ACLRecord(e.ACL),
	})
	adopt := &clusterv1.AdoptMirrorEntries{Mirror: "m", Entries: []*clusterv1.MirrorEntry{e.Message()}}
	for _, cmd := range []*clusterv1.Command{
		{Kind: &clusterv1.Command_AdoptMirrorEntries{AdoptMirrorEntries: adopt}},
		{Kind: &clusterv1.Command_PutMirror{PutMirror: &clusterv1.PutMirror{Mirror: m}}},
	} {
		records, answer := Decide(img, cmd, Env{})
		img, _ = img.Apply(img.Index()+1, records)
		if answer.GetCode() != 0 || !img.Mirror("m").GetAdoptedEntries() {
			t.Errorf("after %v, the mirror is %v; answer: %v", cmd, img.Mirror("m"), answer)
		}
	}
}

func TestAFailbackAdoptsTheACLsThatARunningMirrorHasCutOver(t *testing.T) {
	e := metadata.MirrorEntry{ACL: acl.Binding{
		Resource: acl.Topic, Pattern: acl.Literal, Name: "t", Principal: "User:u", Host: "*", Operation: acl.Read, Permission: acl.Allow,
	}}
	id := metadata.ID{1, 2}
	for state, want := range map[clusterv1.MirrorState]string{mirroring: "legacy", promoted: "standby"} {
		img, _ := metadata.Empty().Apply(1, []*metadata.Record{
			metadata.FeatureRecord(metadata.MirrorVersion, metadata.LevelStandby),
			metadata.MirrorRecord(&clusterv1.Mirror{Name: "legacy"}), metadata.MirrorRecord(&clusterv1.Mirror{Name: "standby"}),
			metadata.TopicRecord(id, "t"), metadata.MirrorTopicRecord(id, &clusterv1.MirrorTopic{Mirror: "legacy", State: state}),
			metadata.ACLRecord(e.ACL), metadata.MirrorOwnerRecord("legacy", e),
		})
		adopt := &clusterv1.AdoptMirrorEntries{Mirror: "standby", Entries: []*clusterv1.MirrorEntry{e.Message()}}
		records, _ := Decide(img, &clusterv1.Command{Kind: &clusterv1.Command_AdoptMirrorEntries{AdoptMirrorEntries: adopt}}, Env{})
		img, _ = img.Apply(2, records)
		if owner := img.EntryOwner(e); owner != want {
			t.Errorf("in the state %v, the owner is %q, want %q", state, owner, want)
		}
	}
}

func TestAReversalAcceptsMoreDeletionsThanFitIntoOneEntry(t *testing.T) {
	const deletions = 100
	id := metadata.ID{1, 2}
	records := []*metadata.Record{
		metadata.FeatureRecord(metadata.MirrorVersion, metadata.LevelStandby), metadata.MirrorRecord(&clusterv1.Mirror{Name: "m"}),
		metadata.TopicRecord(id, "kept"),
	}
	for i := range deletions {
		records = append(records, metadata.MirrorClaimRecord("m", metadata.TopicEntry(fmt.Sprint("deleted-", i), nil), metadata.ClaimShared))
	}
	for _, cmd := range []*clusterv1.Command{
		{Kind: &clusterv1.Command_ChangeMirror{ChangeMirror: &clusterv1.ChangeMirror{Mirror: "m", Action: clusterv1.ChangeMirror_ACTION_UNDO}}},
		{Kind: &clusterv1.Command_ReverseMirrorTopic{ReverseMirrorTopic: &clusterv1.ReverseMirrorTopic{Mirror: "m", TopicId: id[:]}}},
	} {
		img, _ := metadata.Empty().Apply(1, records)
		for more := true; more; {
			decided, answer := Decide(img, cmd, Env{Limits: Limits{EntryBytes: 1000}})
			if answer.GetCode() != 0 || len(decided) == 0 {
				t.Fatalf("%v: %d records, and the answer %v", cmd, len(decided), answer)
			}
			img, _ = img.Apply(img.Index()+1, decided)
			more = answer.GetMore()
		}
		if pending, all := len(img.DeletedSinceReversal("m")), len(img.DeletedTopics("m")); pending != 0 || all != deletions {
			t.Errorf("%v leaves %d of %d deletions, want 0 of %d", cmd, pending, all, deletions)
		}
		if got, want := img.TopicByID(id).Mirroring(), cmd.GetReverseMirrorTopic() != nil; got != want {
			t.Errorf("after %v, the topic is a copy: %t, want %t", cmd, got, want)
		}
	}
}
