package broker

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/security/acl"
)

type markerRequest = kmsg.WriteTxnMarkersRequestMarker

// writeMarker sends a marker for partitions of a topic, and returns their error codes.
func writeMarker(c *rawConn, version int16, m markerRequest, topic string, partitions ...int32) (codes []int16) {
	c.t.Helper()
	req := kmsg.NewPtrWriteTxnMarkersRequest()
	m.Topics = []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: topic, Partitions: partitions}}
	req.Markers = append(req.Markers, m)
	for _, p := range do[*kmsg.WriteTxnMarkersResponse](c, req, version).Markers[0].Topics[0].Partitions {
		codes = append(codes, p.ErrorCode)
	}
	return codes
}

func TestWriteTxnMarkersAbortsAHangingTransaction(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		b.scriptCoordinator()
		topic, c := b.topicOf("t", 1), b.dial()
		state := func() []any {
			req := kmsg.NewPtrDescribeProducersRequest()
			req.Topics = []kmsg.DescribeProducersRequestTopic{{Topic: topic.name, Partitions: []int32{0}}}
			p := one(t, do[*kmsg.DescribeProducersResponse](c, req, 0).Topics[0].Partitions[0].ActiveProducers)
			return []any{p.ProducerEpoch, p.CoordinatorEpoch, p.CurrentTxnStartOffset, b.firstPartition(topic).HighWatermark()}
		}
		wantEqual(t, "a marker without a transaction", writeMarker(c, 1, markerRequest{ProducerID: 7, ProducerEpoch: 2, CoordinatorEpoch: 5}, "t", 0), []int{0})
		produceTo(c, 12, txnProduceOf(topic, txnBatchOf(t, 7, 2, 0)))
		for _, test := range []struct {
			marker markerRequest
			want   int16
		}{
			{markerRequest{ProducerID: 7, ProducerEpoch: 1, CoordinatorEpoch: 5}, codeInvalidProducerEpoch},
			{markerRequest{ProducerID: 7, ProducerEpoch: 2, CoordinatorEpoch: 5, TransactionVersion: 2}, codeInvalidProducerEpoch},
			{markerRequest{ProducerID: 7, ProducerEpoch: 2, CoordinatorEpoch: 4}, codeCoordinatorFenced},
			{markerRequest{ProducerID: -1, ProducerEpoch: 2}, codeInvalidRequest},
			{markerRequest{ProducerID: 7, ProducerEpoch: -1}, codeInvalidRequest},
		} {
			wantEqual(t, fmt.Sprintf("%+v", test.marker), writeMarker(c, 2, test.marker, "t", 0), []int16{test.want})
		}
		abort := markerRequest{ProducerID: 7, ProducerEpoch: 2, CoordinatorEpoch: 5}
		wantEqual(t, "unknown topic", writeMarker(c, 1, abort, "missing", 0), []int16{codeUnknownTopicOrPartition})
		wantEqual(t, "after rejected markers", state(), []int{2, 5, 1, 2})

		wantEqual(t, "abort", writeMarker(c, 1, abort, "t", 9, 0), []int16{codeUnknownTopicOrPartition, codeNone})
		wantEqual(t, "fetch", fetchSummary(t, c.send(fetchOf(topic, 1, readCommitted), 12)()), "code=0 hw=3 lso=3 batches=[1 2] aborted=[7@1]")

		b.ctl.apply(metadata.FeatureRecord(metadata.TransactionVersion, 0))
		wantEqual(t, "at level 0", writeMarker(c, 1, abort, "t", 0), []int16{codeUnsupportedVersion})
		wantEqual(t, "at the end", state(), []int{2, 5, -1, 3})
	})
}

func TestWriteTxnMarkersIsAuthorizedAndAudited(t *testing.T) {
	var out bytes.Buffer
	inBox(t, func(t *testing.T, b *box) {
		w := newRightsWorld(t, func(bool) *rawConn { return b.dial() })
		b.scriptCoordinator()
		for op, want := range map[acl.Operation]int16{acl.Alter: codeNone, acl.ClusterAction: codeNone, acl.Describe: codeClusterAuthorizationFailed} {
			onCluster := topicRight("user0", op, acl.ClusterName)
			onCluster.Resource = acl.Cluster
			w.grant([]holder{{acls: []acl.Binding{onCluster, topicRight("user0", acl.All, seen)}}})
			out.Reset()
			wantEqual(t, op.String(), writeMarker(w.as("user0"), 1, markerRequest{ProducerID: 7, ProducerEpoch: 2, CoordinatorEpoch: 5}, seen, 0), []int16{want})
			audited := strings.Contains(out.String(), `action="abort transaction" on=`+seen) &&
				strings.Contains(out.String(), "partition=0 producer_id=7 producer_epoch=2 coordinator_epoch=5")
			if audited != (want == codeNone) || strings.Count(out.String(), "\n") != 1 || !strings.Contains(out.String(), "user0") {
				t.Errorf("with %s, the audit log has %q", op, out.String())
			}
		}
		wantEqual(t, "markers written", b.firstPartition(topicRef{seen, w.ids[seen]}).HighWatermark(), 2)
	}, withRights, withAudit(&out))
}
