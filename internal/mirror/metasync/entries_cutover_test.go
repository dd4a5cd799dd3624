package metasync

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/mirror"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

func (r *rig) grantRead(b *kadm.ACLBuilder) {
	r.t.Helper()
	_, err := r.admin.CreateACLs(r.t.Context(), b.Allow("User:app").AllowHosts("*").ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpRead))
	r.must(err)
}

func TestAPauseDuringTheCopyOfACLsLeavesTheMetadataIncomplete(t *testing.T) {
	onRig(t, &clusterv1.Mirror{Acls: true}, func(r *rig) {
		r.grantRead(kadm.NewACLs().Groups("g"))
		on(r, func(*kmsg.DescribeACLsRequest) kmsg.Response {
			r.change(clusterv1.ChangeMirror_ACTION_PAUSE)
			return nil
		})
		r.wantNote(r.pass(), errInterrupted.Error())
		r.pass()
		r.want(r.image().ACLs().Len(), "0")
		r.want(r.w.status().GetSyncedMs(), "0")
	}, kfake.SeedTopics(1, "a"))
}

func TestATopicThatStaysReadOnlyDoesNotDelayTheCutoverOfACLs(t *testing.T) {
	onRig(t, &clusterv1.Mirror{Acls: true}, func(r *rig) {
		promote := func(topic string) {
			r.change(clusterv1.ChangeMirror_ACTION_PROMOTE)
			r.pass()
			sleepQuietPeriod()
			r.pass()
			r.want(r.state(topic), "MIRROR_STATE_PROMOTED")
			r.pass()
		}
		r.grantRead(kadm.NewACLs().Groups("before"))
		r.pass()
		r.change(clusterv1.ChangeMirror_ACTION_PAUSE, "b")
		promote("a")
		r.want(len(mirror.ReleasedEntries(r.image(), r.image().Mirror("m"))), "1")

		r.grantRead(kadm.NewACLs().Groups("after"))
		r.pass()
		r.want(r.image().ACLs().Len(), "1")
		r.grantRead(kadm.NewACLs().Topics("b"))
		r.change(clusterv1.ChangeMirror_ACTION_RESUME, "b")
		promote("b")
		r.want(r.image().ACLs().Len(), "2")
	}, kfake.SeedTopics(1, "a", "b"))
}
