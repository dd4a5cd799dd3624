package verify

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/chronik-stream/chronik/internal/client"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

const groupsPerRequest = 100

// groups compares the committed offsets in the topics before their cutover.
func (v *verifier) groups(ctx context.Context, listing *adminv1.InspectSourceResponse) error {
	if len(v.ends) == 0 {
		return nil
	}
	if reason := listing.GetGroupsError(); reason != "" {
		v.differ(Finding{}, "some groups were not compared: %s", reason)
	}
	for chunk := range slices.Chunk(listing.GetGroups(), groupsPerRequest) {
		req, active := &adminv1.InspectSourceRequest{}, map[string]bool{}
		var names []string
		for _, g := range chunk {
			req.Groups, names = append(req.Groups, g.GetName()), append(names, string(g.GetName()))
			active[string(g.GetName())] = g.GetActive()
		}
		inspected, err := v.inspect(ctx, req)
		if err != nil {
			return err
		}
		limited, cancel := context.WithTimeout(ctx, v.Timeout)
		copied := v.admin.FetchManyOffsets(limited, names...)
		cancel()
		slices.SortFunc(inspected.Groups, func(a, b *adminv1.InspectSourceResponse_Group) int { return slices.Compare(a.GetName(), b.GetName()) })
		for _, g := range inspected.GetGroups() {
			name := string(g.GetName())
			if err := cmp.Or(copied[name].Err, copied[name].Fetched.Error()); err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
				return fmt.Errorf("group %q: %w", name, err)
			}
			v.group(g, active[name], copied[name].Fetched)
		}
	}
	return nil
}

func (v *verifier) group(g *adminv1.InspectSourceResponse_Group, active bool, copied kadm.OffsetResponses) {
	compared, moving := false, 0
	for _, o := range g.GetOffsets() {
		ends := v.ends[o.GetTopic()]
		if o.GetPartition() < 0 || int(o.GetPartition()) >= len(ends) {
			continue
		}
		compared = true
		about := Finding{Group: string(g.GetName()), Topic: o.GetTopic(), Partition: new(o.GetPartition())}
		here, found := copied.Lookup(o.GetTopic(), o.GetPartition())
		found = found && here.At >= 0
		// An offset is capped at the copy's high watermark, which may have advanced since it was listed.
		equal := found && here.At <= o.GetOffset() && here.At >= min(o.GetOffset(), ends[o.GetPartition()])
		switch {
		case equal && here.Metadata == string(o.GetMetadata()):
		case found && v.inUse[string(g.GetName())]: // the mirror's note explains it
		case active:
			moving++
		case !found:
			v.differ(about, "offset %d at the source, but none here", o.GetOffset())
		case !equal:
			v.differ(about, "offset %d at the source, but %d here", o.GetOffset(), here.At)
		default:
			v.differ(about, "the metadata of offset %d differs", o.GetOffset())
		}
	}
	if compared {
		v.report.Groups++
	}
	if moving > 0 {
		v.note(Finding{Group: string(g.GetName())}, "active at the source, with other offsets in %s", client.Plural(moving, "partition"))
	}
}
