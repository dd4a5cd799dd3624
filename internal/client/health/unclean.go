package health

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/wire"
)

func decodeUnclean(resp *kmsg.DescribeClusterResponse) []string {
	lines, _ := wire.Tag(&resp.UnknownTags, wire.TagUncleanElections)
	return strings.FieldsFunc(string(lines), func(r rune) bool { return r == '\n' })
}

// UncleanElections returns the time of the last unclean election by partition, such as "orders-0". Each broker knows only the
// elections since its start, so it requests them from all brokers. It omits those that do not respond before ctx ends.
func UncleanElections(ctx context.Context, cl *kgo.Client) map[string]time.Time {
	listed, err := (&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}}).RequestWith(ctx, cl)
	if err != nil {
		return nil
	}
	responses := make(chan []string, len(listed.Brokers))
	for _, b := range listed.Brokers {
		go func() {
			req := kmsg.NewPtrDescribeClusterRequest()
			req.UnknownTags.Set(wire.TagUncleanElections, []byte{})
			var lines []string
			resp, err := req.RequestWith(ctx, cl.Broker(int(b.NodeID)))
			if err == nil {
				lines = decodeUnclean(resp)
			}
			responses <- lines
		}()
	}
	times := map[string]time.Time{}
	for range listed.Brokers {
		for partition, at := range lastElections(<-responses) {
			if other, found := times[partition]; !found || at.Before(other) { // a broker that was down records a later time
				times[partition] = at
			}
		}
	}
	return times
}

// lastElections takes the elections of one broker, with the newest last.
func lastElections(lines []string) map[string]time.Time {
	last := map[string]time.Time{}
	for _, line := range lines {
		partition, _, _ := strings.Cut(line, ": ")
		_, when, _ := strings.Cut(line, " at ")
		at, err := time.Parse(time.RFC3339, when)
		if err == nil {
			last[partition] = at
		}
	}
	return last
}

// addUnclean merges the elections that one node has seen since its start. Nodes record different times for the same election.
func (s *Status) addUnclean(elections []string) {
	withoutTime := func(line string) string {
		election, _, _ := strings.Cut(line, " at ")
		return election
	}
	known := map[string]int{}
	for _, line := range s.Unclean {
		known[withoutTime(line)]++
	}
	for _, line := range elections {
		if election := withoutTime(line); known[election] > 0 {
			known[election]--
		} else {
			s.Unclean = append(s.Unclean, line)
		}
	}
}

func (s *Status) judgeUnclean() {
	if len(s.Unclean) >= wire.MaxUncleanElections {
		s.warn(fmt.Sprintf("nodes list only their last %d unclean elections; more partitions may have lost records", wire.MaxUncleanElections))
	}
}
