package health

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// lagging is a partition some of whose replicas are not in sync.
type lagging struct {
	topic     string
	partition int32
	replicas  []int32
	inSync    int
}

func (l lagging) name() string { return fmt.Sprintf("%s-%d", l.topic, l.partition) }

// replicas finds out which of the partitions with replicas out of sync are only being moved, and which take no writes with acks=all.
func (s *Status) replicas(ctx context.Context, b kmsg.Requestor) {
	s.Moving, s.UnderReplicated, s.BelowMinISR = []string{}, []string{}, []string{}
	adding := map[string][]int32{}
	// Brokers of a cluster that cannot move replicas do not serve the request.
	if moves, err := kmsg.NewPtrListPartitionReassignmentsRequest().RequestWith(ctx, b); err == nil {
		for _, t := range moves.Topics {
			for _, p := range t.Partitions {
				name := fmt.Sprintf("%s-%d", t.Topic, p.Partition)
				adding[name], s.Moving = p.AddingReplicas, append(s.Moving, name)
			}
		}
	}
	s.lagging = slices.DeleteFunc(s.lagging, func(l lagging) bool { return l.inSync >= len(l.settled(adding)) })
	s.dropRecovered(ctx, b)
	minISR := minISRs(ctx, b, s.lagging)
	for _, l := range s.lagging {
		s.UnderReplicated = append(s.UnderReplicated, l.name())
		if l.inSync < min(minISR[l.topic], len(l.settled(adding))) {
			s.BelowMinISR = append(s.BelowMinISR, l.name())
		}
	}
	slices.Sort(s.Moving)
	slices.Sort(s.UnderReplicated)
	slices.Sort(s.BelowMinISR)
}

// dropRecovered removes the lagging partitions that are in sync by now. A reassignment that has finished between the responses
// to Metadata and ListPartitionReassignments would otherwise look like a missing replica.
func (s *Status) dropRecovered(ctx context.Context, b kmsg.Requestor) {
	if len(s.lagging) == 0 {
		return
	}
	resp, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, b)
	if err != nil {
		return
	}
	inSync := map[string]bool{}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if t.Topic != nil && p.Leader >= 0 && len(p.ISR) == len(p.Replicas) {
				inSync[lagging{topic: *t.Topic, partition: p.Partition}.name()] = true
			}
		}
	}
	s.lagging = slices.DeleteFunc(s.lagging, func(l lagging) bool { return inSync[l.name()] })
}

// settled returns the replicas that are not being added.
func (l lagging) settled(adding map[string][]int32) (settled []int32) {
	for _, r := range l.replicas {
		if !slices.Contains(adding[l.name()], r) {
			settled = append(settled, r)
		}
	}
	return settled
}

// minISRs returns min.insync.replicas of the partitions' topics.
func minISRs(ctx context.Context, b kmsg.Requestor, partitions []lagging) map[string]int {
	minISR := map[string]int{}
	req := kmsg.NewPtrDescribeConfigsRequest()
	for _, l := range partitions {
		if _, asked := minISR[l.topic]; asked {
			continue
		}
		minISR[l.topic] = 0
		r := kmsg.NewDescribeConfigsRequestResource()
		r.ResourceType, r.ResourceName, r.ConfigNames = kmsg.ConfigResourceTypeTopic, l.topic, []string{"min.insync.replicas"}
		req.Resources = append(req.Resources, r)
	}
	if len(req.Resources) == 0 {
		return minISR
	}
	resp, err := req.RequestWith(ctx, b)
	if err != nil {
		return minISR
	}
	for _, r := range resp.Resources {
		for _, c := range r.Configs {
			if c.Value != nil {
				minISR[r.ResourceName], _ = strconv.Atoi(*c.Value)
			}
		}
	}
	return minISR
}
