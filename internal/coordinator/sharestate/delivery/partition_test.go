package delivery

import (
	"fmt"
	"math"
	"reflect"
	"slices"
	"testing"
	"time"
)

var defaults = Rules{DeliveryLimit: 5, MaxLocks: 2000, LockDuration: time.Second, Renewal: true, DeadLetters: true}

func TestPoisonRecordIsArchivedAlone(t *testing.T) {
	for limit := int16(3); limit <= 10; limit++ {
		for _, poison := range []int64{0, 137, 499} {
			p := Load(0, Snapshot{}, defaults)
			p.Rules.DeliveryLimit = limit
			for {
				p.BeginWrite()
				p.EndWrite(0, true)
				a := p.Acquire(0, Demand{Owner: 1, MaxRecords: 500}, []Extent{{First: 0, Last: 499}})
				if a.Records == 0 {
					break
				}
				if slices.ContainsFunc(a.Ranges, func(b Batch) bool { return b.First <= poison && poison <= b.Last }) {
					p.Abandon(0, 1) // the consumer crashes
					continue
				}
				for _, b := range a.Ranges {
					if _, err := p.Acknowledge(0, 1, []Ack{{b.First, b.Last, []AckType{Accept}}}); err != nil {
						t.Fatal(err)
					}
				}
			}
			want := DeadLetters{Batches: []Batch{{poison, poison, Archiving, limit}}, Exhausted: true}
			if got := p.DeadLetters(500); !reflect.DeepEqual(got, want) {
				t.Errorf("got %v, want %v", got, want)
			}
		}
	}
}

func TestGapsInLoadedStateAreDelivered(t *testing.T) {
	p := Load(0, Snapshot{StartOffset: 10, Batches: []Batch{{12, 13, Acknowledged, 1}, {16, 16, Archived, 1}, {17, 17, Available, 1}}}, defaults)
	got := p.Acquire(0, Demand{Owner: 1, MaxRecords: 500}, []Extent{{First: 0, Last: 19}}).Ranges
	if want := "[{10 11 acquired 1} {14 15 acquired 1} {17 17 acquired 2} {18 19 acquired 1}]"; fmt.Sprint(got) != want {
		t.Errorf("got %v, want %s", got, want)
	}
}

func TestTruncate(t *testing.T) {
	s := Snapshot{StartOffset: 10, Batches: []Batch{{12, 15, Acknowledged, 1}, {18, 18, Archiving, 2}}}
	for end, want := range map[int64]string{
		4:  "4 []",
		12: "10 []",
		14: "10 [{12 13 acknowledged 1}]",
		18: "10 [{12 15 acknowledged 1}]",
		19: "10 [{12 15 acknowledged 1} {18 18 archiving 2}]",
	} {
		if got := s.Truncate(end); fmt.Sprint(got.StartOffset, got.Batches) != want || got.End() > end {
			t.Errorf("at %d: got %v, want %s", end, got, want)
		}
	}
}

func TestHugeBatchIsDeliveredInParts(t *testing.T) {
	a := Load(0, Snapshot{}, defaults).Acquire(0, Demand{Owner: 1, MaxRecords: 1}, []Extent{{First: 0, Last: math.MaxInt32}})
	if a.Records != defaults.MaxLocks+maxOvershoot {
		t.Errorf("acquired %d records", a.Records)
	}
}

// An acknowledgement that fails changes nothing, and none changes another owner's records.
func FuzzAcknowledge(f *testing.F) {
	f.Add(int64(0), int64(2), []byte{1, 2, 3}, int64(3), int64(9))
	f.Add(int64(0), int64(2), []byte{1}, int64(2), int64(10))
	f.Add(int64(0), int64(math.MaxInt64), []byte{}, int64(math.MinInt64), int64(math.MaxInt64))
	f.Fuzz(func(t *testing.T, first, last int64, types []byte, nextFirst, nextLast int64) {
		p := Load(0, Snapshot{}, defaults)
		for owner := range Owner(2) {
			p.Acquire(0, Demand{Owner: owner, MaxRecords: 10, Strict: true}, []Extent{{First: 0, Last: 99}})
		}
		before := slices.Clone(p.spans)
		acks := []Ack{{First: first, Last: last}, {nextFirst, nextLast, []AckType{Accept}}}
		for _, b := range types {
			acks[0].Types = append(acks[0].Types, AckType(b))
		}
		if ValidateAcks(acks, true) != nil {
			return
		}
		_, err := p.Acknowledge(1, 0, acks)
		if (err == nil) != (nextLast < 10) || err != nil && !slices.Equal(p.spans, before) || p.spans[len(p.spans)-1] != before[1] {
			t.Fatalf("%v returned %v and left %+v", acks, err, p.spans)
		}
	})
}
