package mirrors

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestBelowStartReportsOffsetsThatItCannotCheck(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "a"))
	must(err)
	defer cluster.Close()
	kafka, err := kgo.NewClient(kgo.SeedBrokers(cluster.ListenAddrs()...))
	must(err)
	defer kafka.Close()
	admin := kadm.NewClient(kafka)
	must(kafka.ProduceSync(t.Context(), &kgo.Record{Topic: "a"}).FirstErr())
	must(admin.CommitAllOffsets(t.Context(), "g", kadm.Offsets{"a": {0: {Topic: "a"}}}))
	_, err = admin.DeleteRecords(t.Context(), kadm.Offsets{"a": {0: {Topic: "a", At: 1}}})
	must(err)
	if groups, _, err := BelowStart(t.Context(), kafka, []string{"a"}); len(groups) != 1 || err != nil {
		t.Fatalf("got the groups %v and the error %v, want one group", groups, err)
	}

	cluster.ControlKey(int16(kmsg.OffsetFetch), func(req kmsg.Request) (kmsg.Response, error, bool) {
		resp := req.ResponseKind().(*kmsg.OffsetFetchResponse)
		resp.Groups = []kmsg.OffsetFetchResponseGroup{{Group: "g", Topics: []kmsg.OffsetFetchResponseGroupTopic{
			{TopicID: [16]byte{1}, Partitions: []kmsg.OffsetFetchResponseGroupTopicPartition{{}}},
		}}}
		return resp, nil, true
	})
	if _, _, err := BelowStart(t.Context(), kafka, []string{"a"}); !errors.Is(err, kerr.UnknownTopicID) {
		t.Errorf("got the error %v for a topic whose name is unknown", err)
	}
}
