package metasync

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

type epochEnds = []kmsg.OffsetForLeaderEpochResponseTopicPartition

func logEndResponse(req kmsg.Request, ends epochEnds) kmsg.Response {
	return &kmsg.OffsetForLeaderEpochResponse{
		Version: req.GetVersion(), Topics: []kmsg.OffsetForLeaderEpochResponseTopic{{Topic: "a", Partitions: ends}},
	}
}

func TestAPromotionWaitsForRecordsAboveTheHighWatermark(t *testing.T) {
	for want, ends := range map[string]epochEnds{
		"the source has records that too few":                              {{EndOffset: 5}},
		"cannot read the source's log end offsets":                         {{ErrorCode: kerr.UnknownServerError.Code}},
		"cannot read the source's log end offsets: the source has omitted": nil,
	} {
		onRig(t, &clusterv1.Mirror{}, func(r *rig) {
			r.produce("a", 2)
			r.pass()
			on(r, func(req *kmsg.OffsetForLeaderEpochRequest) kmsg.Response { return logEndResponse(req, ends) })
			r.change(clusterv1.ChangeMirror_ACTION_PROMOTE)
			r.wantNote(r.passes(), "PROMOTION_BLOCKED a: "+want)
			r.want(r.state("a"), statePromoting.String())
			on[kmsg.Request](r, nil)
			r.passes()
			r.want(r.state("a"), statePromoted.String())
		}, kfake.SeedTopics(1, "a"))
	}
}

func TestRecordsThatStayAboveTheHighWatermarkAreNoted(t *testing.T) {
	onRig(t, &clusterv1.Mirror{}, func(r *rig) {
		listing, err := kmsg.NewPtrMetadataRequest().RequestWith(r.t.Context(), r.kafka)
		r.must(err)
		listing.Topics[0].Partitions[0].Replicas = []int32{0, 1}
		on(r, func(req kmsg.Request) kmsg.Response {
			switch req.(type) {
			case *kmsg.MetadataRequest:
				resp := *listing
				resp.Version = req.GetVersion()
				return &resp
			case *kmsg.OffsetForLeaderEpochRequest:
				return logEndResponse(req, epochEnds{{EndOffset: 100}})
			}
			return nil
		})
		r.want(r.passes(func() { r.produce("a", 1) }), "")
		const noted = "NOT_COPIED a: the source has records that too few"
		r.wantNote(r.pass(), noted)
		r.electControllerWithoutSource()
		r.wantNote(r.pass(), noted)

		on[kmsg.Request](r, nil)
		r.change(clusterv1.ChangeMirror_ACTION_RESUME)
		r.want(r.pass(), "")
	}, kfake.SeedTopics(1, "a"))
}
