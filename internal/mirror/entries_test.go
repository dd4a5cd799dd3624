package mirror

import (
	"fmt"
	"slices"
	"testing"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/security/acl"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

func TestACLChanges(t *testing.T) {
	entry := func(p acl.Permission, topic string) metadata.MirrorEntry {
		return metadata.MirrorEntry{ACL: acl.Binding{
			Resource: acl.Topic, Pattern: acl.Literal, Name: topic, Principal: "User:u", Host: "*", Operation: acl.Write, Permission: p,
		}}
	}
	records := []*metadata.Record{
		metadata.TopicRecord(metadata.ID{1}, "moved"),
		metadata.MirrorTopicRecord(metadata.ID{1}, &clusterv1.MirrorTopic{Mirror: "m", State: clusterv1.MirrorState_MIRROR_STATE_PROMOTED}),
		metadata.ACLRecord(entry(acl.Allow, "local").ACL),
	}
	for _, e := range []metadata.MirrorEntry{entry(acl.Allow, "old"), entry(acl.Deny, "old"), entry(acl.Allow, "moved")} {
		records = append(records, metadata.ACLRecord(e.ACL), metadata.MirrorOwnerRecord("m", e))
	}
	img, _ := metadata.Empty().Apply(1, records)
	s, _ := NewSelection(&clusterv1.Mirror{Topics: []string{".*"}, ExcludeTopics: []string{"secret"}})
	var got []string
	for _, c := range CompareACLs(img, "m", s, Entries{
		entry(acl.Allow, "*"): {}, entry(acl.Allow, "secret"): {}, entry(acl.Deny, "secret"): {}, entry(acl.Deny, "moved"): {},
	}).Changes {
		got = append(got, fmt.Sprint(c.Entry.ACL.Permission, " ", c.Entry.ACL.Name, " remove=", c.Remove))
	}
	if want := []string{"DENY secret remove=false", "ALLOW old remove=true", "ALLOW * remove=false", "DENY old remove=true"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestOnlyAnAdoptedACLOutlastsTheSelectionOfItsTopic(t *testing.T) {
	e := metadata.MirrorEntry{ACL: acl.Binding{
		Resource: acl.Topic, Pattern: acl.Literal, Name: "abandoned", Principal: "User:u", Host: "*", Operation: acl.Read, Permission: acl.Allow,
	}}
	id := metadata.ID{1}
	img, _ := metadata.Empty().Apply(1, []*metadata.Record{
		metadata.MirrorRecord(&clusterv1.Mirror{Name: "m"}),
		metadata.TopicRecord(id, "undone"),
		metadata.PartitionRecord(id, &metadata.Partition{Replicas: []int32{1}, ISR: []int32{1}, Leader: metadata.NoLeader}),
		metadata.MirrorTopicRecord(id, &clusterv1.MirrorTopic{Mirror: "m", State: clusterv1.MirrorState_MIRROR_STATE_MIRRORING}),
		metadata.MirrorPartitionRecord(id, 0, &clusterv1.MirrorPartition{Phase: clusterv1.MirrorPhase_MIRROR_PHASE_COPYING, TruncatedEpoch: 1}),
		metadata.ACLRecord(e.ACL), metadata.MirrorOwnerRecord("m", e),
	})
	s, _ := NewSelection(&clusterv1.Mirror{Topics: []string{".*"}, ExcludeTopics: []string{"abandoned"}})
	if c := CompareACLs(img, "m", s, Entries{e: {}}); !slices.Equal(c.Changes, []EntryChange{{Entry: e, Remove: true}}) || len(c.Unselected) > 0 {
		t.Errorf("after an undo, got %+v, want the removal of the ACL", c)
	}
	img, _ = img.Apply(2, []*metadata.Record{metadata.MirrorRecord(&clusterv1.Mirror{Name: "m", AdoptedEntries: true})})
	for excluded, want := range map[string][]metadata.MirrorEntry{"abandoned": {e}, "other": nil} {
		s, _ := NewSelection(&clusterv1.Mirror{Topics: []string{".*"}, ExcludeTopics: []string{excluded}})
		if c := CompareACLs(img, "m", s, Entries{e: {}}); len(c.Changes) > 0 || !slices.Equal(c.Unselected, want) {
			t.Errorf("without %s, got %+v, want the unselected ACLs %v", excluded, c, want)
		}
	}
}

func TestARevokedACLOfAnIdleMirrorOfTheSameSourceIsALeftover(t *testing.T) {
	e := metadata.MirrorEntry{ACL: acl.Binding{
		Resource: acl.Group, Pattern: acl.Literal, Name: "g", Principal: "User:u", Host: "*", Operation: acl.Read, Permission: acl.Allow,
	}}
	s, _ := NewSelection(&clusterv1.Mirror{Topics: []string{".*"}})
	for name, c := range map[string]struct {
		first  *clusterv1.Mirror
		source Entries
		want   []metadata.MirrorEntry
	}{
		"cut over":       {first: &clusterv1.Mirror{SourceClusterId: "a", Acls: true, Closed: true}, want: []metadata.MirrorEntry{e}},
		"paused":         {first: &clusterv1.Mirror{SourceClusterId: "a", Acls: true, Paused: true}, want: []metadata.MirrorEntry{e}},
		"without ACLs":   {first: &clusterv1.Mirror{SourceClusterId: "a"}, want: []metadata.MirrorEntry{e}},
		"running":        {first: &clusterv1.Mirror{SourceClusterId: "a", Acls: true}},
		"another source": {first: &clusterv1.Mirror{SourceClusterId: "b", Acls: true, Closed: true}},
		"not revoked":    {first: &clusterv1.Mirror{SourceClusterId: "a", Acls: true, Closed: true}, source: Entries{e: {}}},
	} {
		c.first.Name = "first"
		img, _ := metadata.Empty().Apply(1, []*metadata.Record{
			metadata.MirrorRecord(c.first), metadata.MirrorRecord(&clusterv1.Mirror{Name: "second", SourceClusterId: "a", Acls: true}),
			metadata.ACLRecord(e.ACL), metadata.MirrorOwnerRecord("first", e),
		})
		if got := CompareACLs(img, "second", s, c.source); !slices.Equal(got.Leftovers, c.want) || len(got.Changes) > 0 {
			t.Errorf("%s: got %+v, want the leftovers %v", name, got, c.want)
		}
	}
}

func TestADeletedACLOfAnotherMirrorIsReportedAsRestored(t *testing.T) {
	e := metadata.MirrorEntry{ACL: acl.Binding{
		Resource: acl.Group, Pattern: acl.Literal, Name: "g", Principal: "User:u", Host: "*", Operation: acl.Read, Permission: acl.Allow,
	}}
	second := &clusterv1.Mirror{Name: "second", SourceClusterId: "a", Topics: []string{".*"}, Acls: true}
	s, _ := NewSelection(second)
	img, _ := metadata.Empty().Apply(1, []*metadata.Record{
		metadata.MirrorRecord(&clusterv1.Mirror{Name: "first", SourceClusterId: "a", Acls: true, Closed: true}),
		metadata.MirrorRecord(second), metadata.ACLRecord(e.ACL), metadata.MirrorOwnerRecord("first", e),
	})
	img, _ = img.Apply(2, []*metadata.Record{metadata.RemovedACLRecord(e.ACL), metadata.MirrorClaimRecord("first", e, metadata.ClaimShared)})

	got := CompareACLs(img, "second", s, Entries{e: {}})
	if !slices.Equal(got.Changes, []EntryChange{{Entry: e}}) || !slices.Equal(got.Restored, []metadata.MirrorEntry{e}) {
		t.Errorf("got %+v, want the ACL copied and reported as restored", got)
	}
}

func TestACutoverExemptsTheGroupPropertiesThatTheSourceLacks(t *testing.T) {
	id, e := metadata.ID{1}, metadata.MirrorEntry{Group: "queue", Property: "share.isolation.level"}
	group := metadata.Resource{Configs: map[string]string{e.Property: "read_committed"}}
	group.Type, group.Name = metadata.ResourceGroup, e.Group
	img, _ := metadata.Empty().Apply(1, []*metadata.Record{
		metadata.MirrorRecord(&clusterv1.Mirror{Name: "m"}),
		metadata.TopicRecord(id, "moved"),
		metadata.MirrorTopicRecord(id, &clusterv1.MirrorTopic{Mirror: "m", State: clusterv1.MirrorState_MIRROR_STATE_FAILED_OVER}),
		group.Record(), metadata.MirrorOwnerRecord("m", e),
	})
	if c := CompareGroups(img, "m", map[string]bool{e.Group: true}, nil); len(c.Changes) > 0 || !slices.Equal(c.Exempt, []metadata.MirrorEntry{e}) {
		t.Errorf("got %+v, want only the exempt property", c)
	}
}
