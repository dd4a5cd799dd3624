package metasync

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/mirror/source"
)

// probedPartitions is how many partitions of __consumer_offsets a promotion or a verification checks. Kafka's default is 50.
const probedPartitions = 200

var errNoCoordinator = errors.New("cannot list all groups, because a partition of the source's " + metadata.OffsetsTopic + " has no leader")

// CheckGroupListing returns an error if a listing of the source's groups may be incomplete.
func CheckGroupListing(ctx context.Context, client *source.Client, listed []string, selected func(group string) bool) error {
	topics, _, err := listTopics(ctx, client, metadata.OffsetsTopic)
	if err != nil {
		return err
	}
	t := topics[metadata.OffsetsTopic]
	if t != nil && t.err != nil {
		t = nil
	}
	// DESCRIBE on the cluster lists all groups, but the ACLs for the lookups may cover only the selected ones.
	known := slices.DeleteFunc(slices.Clone(listed), func(id string) bool { return !selected(id) })
	return probeCoordinators(ctx, client, t, namesInAllPartitions(known, t != nil || len(listed) > 0))
}

// checkCoordinators probes the copied groups that the source no longer lists, and for a final copy all partitions.
func (p *pass) checkCoordinators(ctx context.Context, r *reading, final bool) error {
	if len(p.mirror.GetGroups()) == 0 {
		return nil
	}
	t, ids := r.listed[metadata.OffsetsTopic], p.unlistedGroups(r.groups)
	if final {
		known := slices.AppendSeq(slices.Clone(ids), maps.Keys(r.groups.byID))
		ids = append(ids, namesInAllPartitions(known, t != nil)...)
	}
	return probeCoordinators(ctx, p.client, t, ids)
}

// probeCoordinators returns an error if some groups have no working coordinator, because the brokers omit them silently.
// If the source hides its offsets topic t from the mirror's user, or a leader cannot load its partition of that topic, only
// a request for such a group shows that.
func probeCoordinators(ctx context.Context, client *source.Client, t *sourceTopic, ids []string) error {
	if t != nil && t.offline {
		return errNoCoordinator
	}
	req := kmsg.NewPtrFindCoordinatorRequest()
	req.CoordinatorKeys = ids
	if t != nil && len(t.epochs) > 0 { // old brokers need a request for each name
		req.CoordinatorKeys = onePerPartition(req.CoordinatorKeys, int32(len(t.epochs)))
	}
	if len(req.CoordinatorKeys) == 0 {
		return nil
	}
	resp, err := call[*kmsg.FindCoordinatorResponse](ctx, client, req)
	if err != nil {
		return fmt.Errorf("cannot find the source's group coordinators: %w", err)
	}
	byBroker := map[int32][]string{}
	for _, c := range resp.Coordinators {
		switch c.ErrorCode {
		case kerr.CoordinatorNotAvailable.Code:
			return errNoCoordinator
		case 0:
			byBroker[c.NodeID] = append(byBroker[c.NodeID], c.Key)
		}
	}
	for _, broker := range slices.Sorted(maps.Keys(byBroker)) {
		if err := checkLoaded(ctx, client, broker, byBroker[broker]); err != nil {
			return fmt.Errorf("cannot list all groups of the source's broker %d: %w", broker, err)
		}
	}
	return nil
}

// checkLoaded returns an error unless a broker acts as the coordinator of some groups, which need not exist.
func checkLoaded(ctx context.Context, client *source.Client, broker int32, ids []string) error {
	resp, err := call[*kmsg.DescribeGroupsResponse](ctx, client.Retrying(broker), &kmsg.DescribeGroupsRequest{Groups: ids})
	if err != nil {
		return err
	}
	for _, g := range resp.Groups {
		switch g.ErrorCode {
		case kerr.NotCoordinator.Code, kerr.CoordinatorLoadInProgress.Code, kerr.CoordinatorNotAvailable.Code:
			return fmt.Errorf("it has not loaded a partition of %s; if this persists, check its log", metadata.OffsetsTopic)
		}
	}
	return nil
}

// onePerPartition keeps the first group of each partition of the offsets topic.
func onePerPartition(ids []string, partitions int32) []string {
	seen := map[int32]bool{}
	return slices.DeleteFunc(ids, func(id string) bool {
		partition := coordinator.PartitionFor(id, partitions)
		repeated := seen[partition]
		seen[partition] = true
		return repeated
	})
}

// unlistedGroups returns copied groups that the source no longer lists.
func (p *pass) unlistedGroups(listed *sourceGroups) []string {
	missing := map[string]bool{}
	for o := range p.localOffsets {
		if listed.byID[o.group] == nil && p.selection.Group(o.group) && len(missing) < batchSize {
			missing[o.group] = true
		}
	}
	return slices.Collect(maps.Keys(missing))
}

// namesInAllPartitions returns a group name in each partition of the offsets topic. It returns none unless the source has
// had a group, because a lookup would create that topic.
func namesInAllPartitions(known []string, topicExists bool) (ids []string) {
	// A prefixed ACL of a known group also covers these names. Their Java hash codes, which select the partition, are consecutive.
	prefix := "chronik-mirror"
	if len(known) > 0 {
		prefix = slices.Min(known)
	} else if !topicExists {
		return nil
	}
	for i := range probedPartitions {
		ids = append(ids, fmt.Sprintf("%.200s-%c%c", prefix, 'A'+i/31, 'A'+i%31))
	}
	return ids
}
