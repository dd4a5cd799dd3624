package broker

import (
	"bytes"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Only brokers fetch as replicas, and not through this port. Clients and tools have negative ids.
func TestFetchAsAReplicaIsRefused(t *testing.T) {
	var log bytes.Buffer
	inBox(t, func(t *testing.T, b *box) {
		topic := b.topicOf("t", 1)
		c := b.dial()
		wantEqual(t, "produce", one(t, produceTo(c, 9, produceOf(topic, acksAll, batchOf(t, nil, "a")))).ErrorCode, 0)
		for v := int16(4); v <= 18; v++ {
			fetch := func(replica, session, epoch int32) *kmsg.FetchResponse {
				t.Helper()
				return do[*kmsg.FetchResponse](c, fetchOf(topic, 0, func(q *kmsg.FetchRequest) {
					q.ReplicaID, q.ReplicaState.ID, q.SessionID, q.SessionEpoch = replica, replica, session, epoch
				}), v)
			}
			session := fetch(-1, 0, 0).SessionID
			for _, replica := range []int32{0, 1, 77} {
				for epoch := int32(-1); epoch <= 1; epoch++ { // without a session, a new one, and that of a consumer
					r := fetch(replica, session, epoch)
					p := r.Topics[0].Partitions[0]
					wantEqual(t, "refused", []any{r.ErrorCode, r.SessionID, p.ErrorCode, len(p.RecordBatches)}, []any{0, 0, codeTopicAuthorizationFailed, 0})
				}
			}
			if v >= 7 { // the consumer's session is as it was
				r := fetch(-1, session, 1)
				wantEqual(t, "session", []any{r.ErrorCode, r.SessionID}, []any{0, session})
			}
			for _, tool := range []int32{-1, -2} {
				p := fetch(tool, 0, -1).Topics[0].Partitions[0]
				wantEqual(t, "tool", []any{p.ErrorCode, len(p.RecordBatches) > 0}, []any{0, true})
			}
		}
		wantEqual(t, "the audit log", log.String(), `msg=refused action=CLUSTER_ACTION on="cluster kafka-cluster" user=ANONYMOUS address=10.0.0.2 listener=PLAINTEXT `+
			`rule="only brokers of the cluster fetch as replicas"`+"\n")
	}, withAudit(&log))
}
