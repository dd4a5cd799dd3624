package config

import (
	"fmt"
	"strings"
	"testing"
)

// withThrottled returns the settings of a topic whose replicas on broker 1 are throttled in the partitions below n.
func withThrottled(t testing.TB, n int) *Topic {
	t.Helper()
	c, err := Load(Sources{})
	if err != nil {
		t.Fatal(err)
	}
	items := make([]string, n)
	for i := range items {
		items[i] = fmt.Sprint(i, ":1")
	}
	topic := c.Topic(map[string]string{"leader.replication.throttled.replicas": strings.Join(items, ","), "follower.replication.throttled.replicas": "*"})
	return &topic
}

func TestThrottledReplicas(t *testing.T) {
	topic := withThrottled(t, 12)
	for _, indexed := range []bool{false, true} {
		for _, x := range []struct {
			partition, broker int32
			want              bool
		}{{0, 1, true}, {11, 1, true}, {12, 1, false}, {1, 11, false}, {0, 2, false}} {
			if got := topic.LeaderThrottled(x.partition, x.broker); got != x.want {
				t.Errorf("indexed %v: partition %d on broker %d: %v", indexed, x.partition, x.broker, got)
			}
		}
		if !topic.FollowerThrottled(99, 99) {
			t.Errorf("indexed %v: * does not name every replica", indexed)
		}
		topic.IndexThrottled()
	}
	var none *Topic
	if none.LeaderThrottled(0, 1) || new(Topic).FollowerThrottled(0, 1) {
		t.Error("a replica is throttled without a list")
	}
	for text, want := range map[string]string{"*": "<nil>", "0:1,1:2": "<nil>", "0:1,*": "combines * with", "*,0:1": "combines * with"} {
		for _, name := range []string{"leader.replication.throttled.replicas", "follower.replication.throttled.replicas"} {
			if err := CheckTopicConfig(name, text); !strings.Contains(fmt.Sprint(err), want) {
				t.Errorf("%s=%s: %v, want %s", name, text, err, want)
			}
		}
	}
}

func BenchmarkLeaderThrottled(b *testing.B) {
	for _, n := range []int{10, 10_000} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			topic := withThrottled(b, n)
			topic.IndexThrottled()
			b.ReportAllocs()
			for b.Loop() {
				if !topic.LeaderThrottled(int32(n-1), 1) {
					b.Fatal("not throttled")
				}
			}
		})
	}
}
