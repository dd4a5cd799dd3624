package broker

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/platform/problem"
	"github.com/chronik-stream/chronik/internal/security/acl"
	"github.com/chronik-stream/chronik/internal/wire"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

func TestEnvelope(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		visible := problem.Problem{Kind: problem.Logs, Topic: seen, Partition: 1, Message: "not UTF-8: \xff", Detail: "at 7", Warning: true}
		b.broker.opts.Envelope.Image = b.broker.opts.Controller.Image
		b.broker.opts.Envelope.Problems = func() []problem.Problem {
			return []problem.Problem{visible, {Topic: hidden, Message: hidden}, {Topic: seen, Group: hidden, Detail: hidden}}
		}
		w := newRightsWorld(t, func(bool) *rawConn { return b.dial() })
		onCluster := topicRight("user0", acl.Describe, acl.ClusterName)
		onCluster.Resource = acl.Cluster
		w.grant([]holder{{acls: []acl.Binding{onCluster, topicRight("user0", acl.Describe, seen)}}})
		send := func(user, envelope string) *adminv1.Response {
			req, resp := kmsg.NewPtrDescribeClusterRequest(), &adminv1.Response{}
			req.UnknownTags.Set(wire.TagEnvelope, []byte(envelope))
			_, err := wire.Message(&do[*kmsg.DescribeClusterResponse](w.as(user), req, 2).UnknownTags, wire.TagEnvelope, resp)
			b.must(err)
			return resp
		}
		const listProblems, laterOperation, truncated = "\x0a\x00", "\xfa\x07\x00", "\x0a\x05"
		wantEqual(t, "without the ACL", int16(send("user1", listProblems).GetErrorCode()), codeClusterAuthorizationFailed)
		wantEqual(t, "an unknown operation", int16(send("user0", laterOperation).GetErrorCode()), codeUnsupportedVersion)
		wantEqual(t, "a malformed envelope", int16(send("user0", truncated).GetErrorCode()), codeInvalidRequest)

		list := send("user0", listProblems).GetListProblems()
		if got := list.GetProblems(); len(got) != 3 || wire.DecodeProblem(got[0]) != visible || strings.Contains(list.String(), hidden) {
			t.Errorf("problems: %v", list)
		}
	}, withRights)
}
