package metasync

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/metadata"
)

// probedPartitions is how many partitions of a hidden __consumer_offsets a promotion checks. Kafka's default is 50.
const probedPartitions = 200

var errNoCoordinator = errors.New("cannot list all groups, because a partition of the source's " + metadata.OffsetsTopic + " has no leader")

// checkCoordinators returns an error if some groups have no coordinator, because the brokers omit them silently.
// If the source hides its offsets topic from the mirror's user, only a lookup of such a group shows that.
func (p *pass) checkCoordinators(ctx context.Context, r *reading, final bool) error {
	switch t := r.listed[metadata.OffsetsTopic]; {
	case len(p.mirror.GetGroups()) == 0, t != nil && !t.offline:
		return nil
	case t != nil:
		return errNoCoordinator
	}
	req := kmsg.NewPtrFindCoordinatorRequest()
	req.CoordinatorKeys = p.probedGroups(r.groups, final)
	if len(req.CoordinatorKeys) == 0 {
		return nil
	}
	resp, err := call[*kmsg.FindCoordinatorResponse](ctx, p.client, req)
	if err != nil {
		return fmt.Errorf("cannot find the source's group coordinators: %w", err)
	}
	for _, c := range resp.Coordinators {
		if c.ErrorCode == kerr.CoordinatorNotAvailable.Code {
			return errNoCoordinator
		}
	}
	return nil
}

// probedGroups returns copied groups that the source no longer lists. For a final copy, it adds a name in each partition.
// It returns none unless the source has had a group, because a lookup would create the offsets topic.
func (p *pass) probedGroups(listed *sourceGroups, final bool) []string {
	missing := map[string]bool{}
	for o := range p.localOffsets {
		if listed.byID[o.group] == nil && p.selection.Group(o.group) && len(missing) < batchSize {
			missing[o.group] = true
		}
	}
	ids := slices.Collect(maps.Keys(missing))
	if !final || len(ids)+len(listed.byID) == 0 {
		return ids
	}
	// A prefixed ACL of a known group also covers these names. Their Java hash codes, which select the partition, are consecutive.
	known := slices.Min(slices.AppendSeq(slices.Clone(ids), maps.Keys(listed.byID)))
	for i := range probedPartitions {
		ids = append(ids, fmt.Sprintf("%.200s-%c%c", known, 'A'+i/31, 'A'+i%31))
	}
	return ids
}
