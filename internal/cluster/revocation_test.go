package cluster

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/raftstore"
	"github.com/chronik-stream/chronik/internal/security/acl"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// A node whose image is late, here because of its disk, does not say that a right is gone while it still goes by it. Neither does it when it is asked again, and
// the controller finds nothing left to delete.
func TestNoRevocationIsAnsweredBeforeItHolds(t *testing.T) {
	threeBrokers(t, func(t *testing.T, w *world, leader *node) {
		n := w.followers(leader)[0]
		submit := func(patience time.Duration, cmd *clusterv1.Command) error {
			ctx, cancel := context.WithTimeout(t.Context(), patience)
			defer cancel()
			_, err := n.c.Submit(ctx, cmd)
			return err
		}
		right := &clusterv1.Acl{
			ResourceType: int32(acl.Topic), PatternType: int32(acl.Literal), Name: "orders", Principal: "User:ada", Host: acl.Wildcard,
			Operation: int32(acl.Read), Permission: int32(acl.Allow),
		}
		err := submit(time.Second, &clusterv1.Command{Kind: &clusterv1.Command_CreateAcls{CreateAcls: &clusterv1.CreateAcls{Acls: []*clusterv1.Acl{right}}}})
		if err != nil || n.c.Image().ACLs().Len() != 1 {
			t.Fatalf("%d ACLs: %v", n.c.Image().ACLs().Len(), err)
		}
		revoke := &clusterv1.Command{Kind: &clusterv1.Command_DeleteAcls{DeleteAcls: &clusterv1.DeleteAcls{Filters: []*clusterv1.DeleteAcls_Filter{{
			ResourceType: right.ResourceType, PatternType: right.PatternType, Operation: right.Operation, Permission: right.Permission,
		}}}}}

		stallEnds := time.Now().Add(4 * n.c.opts.Timing.CatchUp)
		n.disk.SetHook(func(raftstore.Write) error {
			time.Sleep(time.Until(stallEnds))
			return nil
		})
		for _, attempt := range []string{"the deletion", "the same again"} {
			if err := submit(n.c.opts.Timing.CatchUp*3/2, revoke); !errors.Is(err, ErrTimedOut) {
				t.Errorf("%s: %v, with %d ACLs in force", attempt, err, n.c.Image().ACLs().Len())
			}
		}
		if err := submit(time.Minute, revoke); err != nil || n.c.Image().ACLs().Len() != 0 {
			t.Errorf("with patience: %v, with %d ACLs in force", err, n.c.Image().ACLs().Len())
		}
	})
}
