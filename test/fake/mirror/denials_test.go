package mirror_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/security/acl"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/testutil/wait"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

func TestAnotherMirrorOmitsOnlyTheDenialsOfWrites(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startPair(t, openUnlessDenied, openUnlessDenied)
		dst.setSource("second", src)
		src.CreateTopic("moved", 1, -1)
		src.CreateTopic("copied", 1, -1)
		src.CreateTopic("other", 1, -1)
		dst.Must(dst.tryCreate(&clusterv1.Mirror{Name: mirrorName, Topics: []string{"moved", "copied"}}))
		awaitCopied(src, dst, "moved", "copied")
		dst.change(clusterv1.ChangeMirror_ACTION_FAILOVER, "moved")
		dst.awaitWritable("moved")
		src.deny(kadm.OpWrite, func() *kadm.ACLBuilder { return kadm.NewACLs().Topics("moved", "copied") })
		_, err := src.Admin.CreateACLs(src.Ctx, kadm.NewACLs().Topics("moved").Deny("User:app").ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpAll))
		src.Must(err)
		src.deny(kadm.OpAlter, func() *kadm.ACLBuilder { return kadm.NewACLs().Topics("moved") })

		dst.Must(dst.tryCreate(&clusterv1.Mirror{Name: "second", Topics: []string{"other"}, Acls: true}))
		dst.AwaitImage("the ACLs", func(img *metadata.Image) bool { return img.ACLs().Len() > 0 })
		for b := range dst.Image().ACLs().All() {
			if b.Name != "moved" || b.Operation != acl.Alter {
				t.Errorf("the mirror has copied %v", b)
			}
		}
		wait.For(t, "a note for each omitted ACL", func() error {
			if described := fmt.Sprint(dst.describeAll()); strings.Count(described, "belongs to another mirror") != 3 {
				return errors.New(described)
			}
			return nil
		})
	})
}
