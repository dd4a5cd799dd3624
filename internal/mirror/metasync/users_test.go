package metasync

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

func TestAUserThatTheSourceHasDeletedIsNoted(t *testing.T) {
	onRig(t, &clusterv1.Mirror{Acls: true}, func(r *rig) {
		serve := func(users ...string) {
			on(r, func(req *kmsg.DescribeUserSCRAMCredentialsRequest) kmsg.Response {
				resp := &kmsg.DescribeUserSCRAMCredentialsResponse{Version: req.Version}
				for _, user := range users {
					resp.Results = append(resp.Results, kmsg.DescribeUserSCRAMCredentialsResponseResult{User: user})
				}
				return resp
			})
		}
		for _, user := range []string{"revoked", "shop"} {
			key := make([]byte, 32)
			c := &metadata.ScramCredential{User: user, Mechanism: metadata.ScramSHA256, Salt: key, StoredKey: key, ServerKey: key, Iterations: 4096}
			r.apply(c.Record())
		}
		const anyUser, revoked = "does not have the user", `does not have the user "revoked"`
		serve()
		r.wantNoNote(r.pass(), anyUser)
		serve("revoked", "shop")
		r.wantNoNote(r.pass(), anyUser)
		serve("shop")
		r.wantNote(r.pass(), revoked)
		r.wantNoNote(r.pass(), `"shop"`)
		r.electControllerWithoutSource()
		r.wantNote(r.pass(), revoked)
	}, kfake.SeedTopics(1, "a"))
}
