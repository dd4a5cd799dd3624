package controller

import (
	"fmt"
	"slices"
	"testing"

	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	metadatav1 "github.com/chronik-stream/chronik/proto/metadata/v1"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/security/acl"
)

// A request for more ACLs than one entry can have is refused as soon as that is known: the controller decides nothing else meanwhile.
func TestTooManyACLsAtOnce(t *testing.T) {
	records := []*metadatav1.Record{metadata.FeatureRecord(metadata.MetadataVersion, metadata.LevelUsers)}
	create := &clusterv1.CreateAcls{}
	for i := range 1000 {
		b := acl.Binding{
			Resource: acl.Topic, Pattern: acl.Literal, Name: fmt.Sprint("topic", i), Principal: "User:a", Host: acl.Wildcard, Operation: acl.Read, Permission: acl.Allow,
		}
		records = append(records, metadata.ACLRecord(b))
		b.Name += "-new"
		create.Acls = append(create.Acls, metadata.ACLMessage(b))
	}
	img, _ := metadata.Empty().Apply(1, records)
	all := &clusterv1.DeleteAcls{Filters: []*clusterv1.DeleteAcls_Filter{{
		ResourceType: int32(acl.AnyResource), PatternType: int32(acl.AnyPattern), Operation: int32(acl.AnyOperation), Permission: int32(acl.AnyPermission),
	}}}
	nobody := "User:nobody"
	wide := &clusterv1.DeleteAcls{Filters: slices.Repeat([]*clusterv1.DeleteAcls_Filter{{
		ResourceType: int32(acl.AnyResource), PatternType: int32(acl.AnyPattern), Operation: int32(acl.AnyOperation), Permission: int32(acl.AnyPermission), Principal: &nobody,
	}}, maxACLsScanned/1000+1)}
	for what, decide := range map[string]func(d *decision) (*clusterv1.Answer, *metadata.Error){
		"creation": func(d *decision) (*clusterv1.Answer, *metadata.Error) { return d.createACLs(create) },
		"deletion": func(d *decision) (*clusterv1.Answer, *metadata.Error) { return d.deleteACLs(all) },
		"filters":  func(d *decision) (*clusterv1.Answer, *metadata.Error) { return d.deleteACLs(wide) },
	} {
		d := newDecision(img, Env{Limits: Limits{EntryBytes: 1000}})
		if _, err := decide(d); err == nil || err.Code != metadata.CodePolicyViolation || len(d.records) > 50 {
			t.Errorf("%s: %v after %d records", what, err, len(d.records))
		}
	}
}
