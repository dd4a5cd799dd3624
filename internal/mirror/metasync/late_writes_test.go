package metasync

import (
	"context"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/client/mirrors"
	"github.com/chronik-stream/chronik/internal/mirror/source"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

func TestASourceThatHidesLateWritesIsNoted(t *testing.T) {
	onRig(t, &clusterv1.Mirror{}, func(r *rig) {
		r.pass()
		r.change(clusterv1.ChangeMirror_ACTION_FAILOVER)
		a := r.image().TopicByName("a")
		r.command(&clusterv1.Command{Kind: &clusterv1.Command_ReportMirror{ReportMirror: &clusterv1.ReportMirror{
			BrokerId: 1, Partitions: []*clusterv1.ReportMirror_Partition{{
				TopicId: a.ID[:], LeaderEpoch: a.Partitions[0].LeaderEpoch,
				Request: &clusterv1.ReportMirror_Partition_Sealed{Sealed: &clusterv1.MirrorPoint{}},
			}},
		}}})
		_, err := r.admin.CreateTopic(r.t.Context(), 1, 1, nil, "uncopied")
		r.must(err)
		r.produce("a", 2)
		r.produce("uncopied", 3)
		r.wantNoNote(r.pass(), mirrors.Unwatched)
		r.wantNote(r.pass(), "does not support a failback") // the source is not Chronik

		cluster, err := kmsg.NewPtrMetadataRequest().RequestWith(r.t.Context(), r.kafka)
		r.must(err)
		unlisted := func(cause *kerr.Error) string {
			on(r, func(req *kmsg.MetadataRequest) kmsg.Response {
				resp := &kmsg.MetadataResponse{Version: req.Version, ClusterID: new("source"), Brokers: cluster.Brokers}
				for _, rt := range req.Topics {
					resp.Topics = append(resp.Topics, kmsg.MetadataResponseTopic{Topic: rt.Topic, ErrorCode: cause.Code})
				}
				return resp
			})
			return r.pass()
		}
		denied := unlisted(kerr.TopicAuthorizationFailed)
		r.wantNote(denied, "NOT_COPIED a: "+mirrors.Unwatched)
		r.wantNote(denied, "LATE_WRITES a: the source has 2 offsets")
		r.wantNote(denied, "LATE_WRITES uncopied: the source has 3 offsets")
		deleted := unlisted(kerr.UnknownTopicOrPartition)
		r.wantNoNote(deleted, mirrors.Unwatched)
		r.wantNoNote(deleted, "LATE_WRITES")

		failing := func(err error) string {
			r.w.o.Client = func(string) (*source.Client, error) { return nil, err }
			return r.pass()
		}
		r.wantNote(failing(kerr.SaslAuthenticationFailed), "NOT_COPIED : "+mirrors.Unwatched)
		r.wantNote(failing(kerr.IllegalSaslState), "NOT_COPIED : "+mirrors.Unwatched)
		r.wantNoNote(failing(context.DeadlineExceeded), mirrors.Unwatched)
	}, kfake.SeedTopics(1, "a"))
}
