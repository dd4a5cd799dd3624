package consumer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/coordinator/group/assign"
	"github.com/chronik-stream/chronik/internal/coordinator/group/membership"
)

// Assignors returns the assignors that a value of group.consumer.assignors enables, by name or by Kafka's class name.
// It skips custom classes, and returns Kafka's default if nothing remains.
func Assignors(property string) []string {
	var names []string
	for item := range strings.SplitSeq(property, ",") {
		name := strings.TrimPrefix(strings.TrimSpace(item), "org.apache.kafka.coordinator.group.assignor.")
		name = strings.ToLower(strings.TrimSuffix(name, "Assignor"))
		if _, ok := assign.ByName(name); ok {
			names = append(names, name)
		}
	}
	if names == nil {
		return []string{assign.NameUniform, assign.NameRange}
	}
	return names
}

// Assignor computes the targets of a Plan.
type Assignor struct {
	assign assign.Func
	hash   int64
}

// Named returns one of Assignors.
func Named(name string) Assignor {
	f, _ := assign.ByName(name)
	return Assignor{f, hash(name)}
}

// Sharing returns the assignor of a share group. It withholds the partitions that are not initialized.
func Sharing(initialized Set) Assignor {
	return Assignor{hash: hash(initialized), assign: func(members []assign.Member, partitions map[TopicID]int32) []Set {
		targets := assign.Simple(members, partitions)
		for _, target := range targets {
			for id, list := range target {
				target[id] = slices.DeleteFunc(list, func(p int32) bool { return !membership.Contains(initialized, id, p) })
			}
			membership.Normalize(target)
		}
		return targets
	}}
}

// maxMatches bounds the memory of a Plan: the topics that the distinct pattern subscriptions of one group match in total.
const maxMatches = 1 << 20

var errTooManyMatches = errors.New("the group's subscription patterns match more than a million topics in total; use fewer patterns")

// Plan is the input of an assignor: the subscriptions of a group, resolved against a cluster.
type Plan struct {
	// Matches has the sorted topics of each pattern that at least one of its members may describe.
	Matches map[string][]string
	// Hash covers what can change the assignment without a change of the subscriptions: the assignor, the topics, and
	// which of them each member may describe.
	Hash int64

	assignor   Assignor
	members    []assign.Member
	partitions map[TopicID]int32
}

// NewPlan resolves the subscriptions of members.
func NewPlan(ctx context.Context, members []Member, assignor Assignor, cluster membership.Cluster) (*Plan, error) {
	p := &Plan{Matches: map[string][]string{}, Hash: assignor.hash, assignor: assignor, partitions: map[TopicID]int32{}}
	type subscription struct{ topics, pattern, principal, host string }
	type resolution struct {
		topics []TopicID
		hash   int64
	}
	candidates, resolved, matches := map[string][]string{}, map[subscription]resolution{}, 0
	shared := map[int64][]TopicID{} // by resolution.hash: members on different hosts usually see the same topics
	for _, mb := range members {
		s := &mb.Profile.Spec
		key := subscription{topics: fmt.Sprintf("%q", s.Topics)}
		if s.Pattern != "" {
			key.pattern, key.principal, key.host = s.Pattern, s.Principal, mb.Profile.ClientHost
			if _, done := candidates[s.Pattern]; !done {
				candidates[s.Pattern] = match(ctx, s.Pattern, cluster)
				matches += len(candidates[s.Pattern])
			}
		}
		r, done := resolved[key]
		if !done {
			r.topics, r.hash = p.resolve(mb.Profile, candidates[s.Pattern], cluster)
			if slices.Equal(shared[r.hash], r.topics) {
				r.topics = shared[r.hash]
			} else if s.Pattern != "" {
				matches += len(r.topics)
			}
			resolved[key], shared[r.hash] = r, r.topics
		}
		if matches > maxMatches {
			return nil, errTooManyMatches
		}
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		// A sum, with instance ids, stays the same when a static member restarts under a new member id.
		p.Hash += hash(cmp.Or(mb.Profile.InstanceID, mb.ID), r.hash)
		p.members = append(p.members, assign.Member{ID: mb.ID, InstanceID: mb.Profile.InstanceID, Topics: r.topics, Current: mb.Target})
	}
	return p, nil
}

// resolve returns the existing topics that a member subscribes to, and a hash of their ids and partition counts.
func (p *Plan) resolve(profile *Profile, candidates []string, cluster membership.Cluster) (ids []TopicID, sum int64) {
	names := profile.Spec.Topics
	if pattern := profile.Spec.Pattern; pattern != "" {
		visible := slices.DeleteFunc(slices.Clone(candidates), func(topic string) bool {
			return !cluster.MayDescribe(profile.Spec.Principal, profile.ClientHost, topic)
		})
		p.Matches[pattern], names = union(p.Matches[pattern], visible), union(names, visible)
	}
	h := fnv.New64a()
	for _, name := range names {
		if t, ok := cluster.TopicByName(name); ok {
			ids = append(ids, t.ID)
			p.partitions[t.ID] = t.Partitions
			fmt.Fprintf(h, "%s%d,", t.ID[:], t.Partitions)
		}
	}
	return ids, int64(h.Sum64())
}

// union merges two results of SortedNames.
func union(a, b []string) []string {
	if len(a) == 0 || slices.Equal(a, b) {
		return b
	}
	return SortedNames(slices.Concat(a, b))
}

func hash(values ...any) int64 {
	h := fnv.New64a()
	fmt.Fprintln(h, values...)
	return int64(h.Sum64())
}

// Assign returns the target assignment of each member.
func (p *Plan) Assign() []Set { return p.assignor.assign(p.members, p.partitions) }
