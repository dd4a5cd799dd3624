package mirrors

import (
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestATopicWithoutAnIDIsFetchedByName(t *testing.T) {
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "t"))
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	client, err := kgo.NewClient(kgo.SeedBrokers(cluster.ListenAddrs()...), kgo.DisableClientMetrics())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	req := kmsg.NewPtrFetchRequest()
	req.Topics = []kmsg.FetchRequestTopic{{Topic: "t", Partitions: []kmsg.FetchRequestTopicPartition{kmsg.NewFetchRequestTopicPartition()}}}
	resp, err := fetchFromLeader(t.Context(), client.Broker(0), req)
	if err != nil || len(resp.Topics) != 1 || resp.Topics[0].Partitions[0].ErrorCode != 0 {
		t.Errorf("response %+v, %v", resp, err)
	}
}

func TestAFetchOutlastsAFewClosedConnections(t *testing.T) {
	for closes, fails := range map[int32]bool{3: false, 1000: true} {
		synctest.Test(t, func(t *testing.T) {
			var network kfake.VirtualNetwork
			cluster, err := kfake.NewCluster(kfake.Ports(9001), kfake.SeedTopics(1, "t"), kfake.ListenFn(network.Listen))
			if err != nil {
				t.Fatal(err)
			}
			defer cluster.Close()
			var fetches atomic.Int32
			cluster.ControlKey(int16(kmsg.Fetch), func(kmsg.Request) (kmsg.Response, error, bool) {
				cluster.KeepControl()
				return nil, errors.New("closed"), fetches.Add(1) <= closes
			})
			client, err := kgo.NewClient(kgo.SeedBrokers(cluster.ListenAddrs()...), kgo.DisableClientMetrics(), kgo.Dialer(network.DialContext))
			if err != nil {
				t.Fatal(err)
			}
			defer client.Close()
			if _, err := new(Fetcher).Fetch(t.Context(), client, Log{Topic: "t"}, 0, false); (err != nil) != fails {
				t.Errorf("got error %v after %d fetches", err, fetches.Load())
			}
		})
	}
}

func TestFetchesGrowUntilTheyAreThrottled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var network kfake.VirtualNetwork
		cluster, err := kfake.NewCluster(kfake.Ports(9001), kfake.SeedTopics(1, "t"), kfake.ListenFn(network.Listen))
		if err != nil {
			t.Fatal(err)
		}
		defer cluster.Close()
		var kibibytes []int32
		cluster.ControlKey(int16(kmsg.Fetch), func(r kmsg.Request) (kmsg.Response, error, bool) {
			cluster.KeepControl()
			req := r.(*kmsg.FetchRequest)
			kibibytes = append(kibibytes, req.MaxBytes>>10)
			resp := &kmsg.FetchResponse{Version: req.Version, ThrottleMillis: 1000}
			if req.MaxBytes < 1<<20 {
				partition := kmsg.FetchResponseTopicPartition{PreferredReadReplica: -1, RecordBatches: make([]byte, req.MaxBytes)}
				resp.ThrottleMillis, resp.Topics = 0, []kmsg.FetchResponseTopic{{Partitions: []kmsg.FetchResponseTopicPartition{partition}}}
			}
			return resp, nil, true
		})
		client, err := kgo.NewClient(kgo.SeedBrokers(cluster.ListenAddrs()...), kgo.DisableClientMetrics(), kgo.Dialer(network.DialContext))
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		var fetcher Fetcher
		for range 5 {
			if _, err := fetcher.Fetch(t.Context(), client, Log{Topic: "t"}, 0, false); err != nil {
				t.Fatal(err)
			}
		}
		if want := []int32{256, 512, 768, 1024, 256, 256}; !slices.Equal(kibibytes, want) {
			t.Errorf("fetched %v KiB, want %v", kibibytes, want)
		}
	})
}
