package messages

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/serde"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// shuffledTopic has 3 partitions of 40 records with random timestamps. Every fourth record is a needle.
func shuffledTopic(t *testing.T) (*Reader, []Range) {
	random := rand.New(rand.NewPCG(3, 4))
	var records []*kgo.Record
	for i := range 120 {
		r := &kgo.Record{Topic: "t", Partition: int32(i % 3), Timestamp: time.Now().Add(-time.Duration(random.IntN(20)) * time.Second)}
		if i%4 == 0 {
			r.Value = []byte("needle")
		}
		records = append(records, r)
	}
	return topicWith(t, records)
}

// topicWith writes records to a new topic of 3 partitions.
func topicWith(t *testing.T, records []*kgo.Record) (*Reader, []Range) {
	cluster := must(kfake.NewCluster(kfake.NumBrokers(2), kfake.SeedTopics(3, "t")))
	t.Cleanup(cluster.Close)
	cl := must(kgo.NewClient(kgo.SeedBrokers(cluster.ListenAddrs()...), kgo.DefaultProduceTopic("t"), kgo.RecordPartitioner(kgo.ManualPartitioner())))
	t.Cleanup(cl.Close)
	must(cl.ProduceSync(t.Context(), records...).First())
	reader := must(NewReader(t.Context(), cl, "t", false))
	ranges, _, err := reader.Ranges(t.Context(), nil, client.OffsetSpec{Kind: client.AtStart}, client.OffsetSpec{Kind: client.AtEnd})
	return reader, must(ranges, err)
}

func TestPagesShowEachMatchOnce(t *testing.T) {
	reader, all := shuffledTopic(t)
	for term, want := range map[string]int{"": 120, "needle": 30} {
		for _, newestFirst := range []bool{false, true} {
			last, seen := map[int32]int64{}, 0
			for ranges := all; ranges != nil; {
				s := &Search{Query: Query{reader, &serde.Decoder{}, must(Criteria{Text: term}.Compile())}, NewestFirst: newestFirst, Limit: 7}
				if err := s.Run(t.Context(), ranges); err != nil {
					t.Fatal(err)
				}
				for _, h := range s.Progress().Hits {
					if before, ok := last[h.Partition]; ok && (h.Offset == before || h.Offset < before != newestFirst) {
						t.Fatalf("%q, newest first %t: offset %d follows %d", term, newestFirst, h.Offset, before)
					}
					last[h.Partition] = h.Offset
					seen++
				}
				ranges = s.Rest(ranges)
			}
			if seen != want {
				t.Errorf("%q, newest first %t: %d hits, want %d", term, newestFirst, seen, want)
			}
		}
	}
}

func TestASearchOutlastsRetention(t *testing.T) {
	reader, ranges := shuffledTopic(t)
	var offsets kadm.Offsets
	offsets.AddOffset("t", 0, 40, -1)
	offsets.AddOffset("t", 1, 15, -1)
	must(kadm.NewClient(reader.client).DeleteRecords(t.Context(), offsets))
	s := &Search{Query: Query{Reader: reader, Decoder: &serde.Decoder{}}, Limit: 200}
	if err := s.Run(t.Context(), ranges); err != nil || s.Progress().Records != 65 {
		t.Errorf("%d records, want 65; error %v", s.Progress().Records, err)
	}
}

func TestOldTimestampsDoNotHideAPartition(t *testing.T) {
	for _, replayed := range []int{1, 30} { // fewer and more than a page
		var records []*kgo.Record
		add := func(partition int32, n int, age time.Duration) {
			for range n {
				records = append(records, &kgo.Record{Partition: partition, Timestamp: time.Now().Add(-age)})
			}
		}
		add(0, 50, time.Hour)
		add(1, 10, time.Second)
		add(1, replayed, 24*time.Hour)
		reader, ranges := topicWith(t, records)
		s := &Search{Query: Query{Reader: reader, Decoder: &serde.Decoder{}}, NewestFirst: true, Limit: 11}
		if err := s.Run(t.Context(), ranges); err != nil || s.Progress().Hits[0].Partition != 1 || s.Progress().Hits[10].Partition != 1 {
			t.Errorf("%d replayed: got %v, %v", replayed, s.Progress().Hits, err)
		}
	}
}
