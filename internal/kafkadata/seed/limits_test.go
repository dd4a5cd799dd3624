package seed

import (
	"testing"

	"github.com/chronik-stream/chronik/internal/controller"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/security/acl"
)

func TestAReachedLimitIsReported(t *testing.T) {
	img, _ := metadata.Empty().Apply(1, []*metadata.Record{metadata.ACLRecord(acl.Binding{
		Resource: acl.Topic, Pattern: acl.Literal, Name: "orders", Principal: "User:alice", Host: "*", Operation: acl.Read, Permission: acl.Allow,
	})})
	for limit, want := range map[int]int{1: 1, 2: 0} {
		if findings := reachedLimits(img, controller.Limits{ACLs: limit, Resources: 1}); len(findings) != want {
			t.Errorf("limit %d: findings %v", limit, findings)
		}
	}
}
