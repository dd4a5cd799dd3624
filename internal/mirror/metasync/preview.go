package metasync

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/mirror"
	"github.com/chronik-stream/chronik/internal/mirror/source"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	mirrorv1 "github.com/chronik-stream/chronik/proto/mirror/v1"
)

// errUnknownSubscription names no group, because the caller may lack DESCRIBE on it.
var errUnknownSubscription = errors.New("a group that has committed here also has members there, whose topics are unknown, as during a rebalance; " +
	"repeat the command when 'chronik-server group list' shows the source's groups as stable; " +
	"if that group has moved here, you can instead pass it and the current exclusions to 'chronik-server mirror alter --exclude-groups', " +
	"but restore the list after the undo, because a failover neither has an excluded group's offsets nor warns of it")

// TopicConfig is the configuration of a source topic.
type TopicConfig struct {
	Settings map[string]mirror.Setting
	// Values are what a mirror sets in an existing copy. A nil value removes the local one.
	Values map[string]*string
	// Notes describe what would differ in a copy.
	Notes []string
	Err   error
}

// ReadConfigs returns the configuration of each named topic of the source.
func ReadConfigs(ctx context.Context, client *source.Client, img *metadata.Image, names []string) (map[string]TopicConfig, error) {
	read, err := readConfigs(ctx, client, names)
	configs := make(map[string]TopicConfig, len(read))
	for name, c := range read {
		notes := slices.Concat(c.notes, mirror.AdaptValidation(c.values, img.ServesRegistry()))
		configs[name] = TopicConfig{Settings: c.settings, Values: c.values, Notes: notes, Err: c.err}
	}
	return configs, err
}

// ReadValues returns the source's values of some quotas and group properties, and possibly of others. It omits the groups
// that the source does not describe.
func ReadValues(ctx context.Context, client *source.Client, entries []metadata.MirrorEntry) (mirror.Entries, error) {
	values := mirror.Entries{}
	if slices.ContainsFunc(entries, metadata.MirrorEntry.IsQuota) {
		quotas, err := listQuotas(ctx, client)
		if err != nil {
			return nil, err
		}
		for _, re := range quotas {
			entity, err := quotaEntity(re.Entity)
			if err != nil {
				continue // this cluster cannot have its quotas
			}
			for _, v := range re.Values {
				values[metadata.MirrorEntry{Entity: entity, Quota: v.Key}] = mirror.Value{Quota: v.Value}
			}
		}
	}
	var groups []string
	for _, e := range entries {
		if e.Group != "" {
			groups = append(groups, e.Group)
		}
	}
	slices.Sort(groups)
	for batch := range slices.Chunk(slices.Compact(groups), batchSize) {
		resp, err := describeGroupConfigs(ctx, client, batch)
		if err != nil {
			return nil, err
		}
		for _, r := range resp.Resources {
			_ = addGroupConfig(values, r) // the caller notices the missing values
		}
	}
	return values, nil
}

// ReadConsumers returns the topics that some consumer groups consume at the source, if the mirror selects those groups.
// It fails if they are unknown, because an undo makes a group skip records after a wrong guess in either direction.
func ReadConsumers(ctx context.Context, client *source.Client, m *clusterv1.Mirror, ids [][]byte) ([]*mirrorv1.RevertRequest_Consumer, error) {
	selection, err := mirror.NewSelection(m)
	if err != nil || !slices.ContainsFunc(ids, func(id []byte) bool { return selection.Group(string(id)) }) {
		return nil, err
	}
	p := &pass{mirror: m, selection: selection, client: client}
	groups := p.readGroups(ctx, nil, false)
	listed, _, err := listTopics(ctx, client)
	if err != nil {
		return nil, err
	}
	p.checkCoordinators(groups, listed)
	if len(groups.errs) > 0 {
		return nil, fmt.Errorf("%w; repeat the command when the source is healthy", groups.errs[0])
	}
	var active []*sourceGroup
	for _, id := range ids {
		if g := groups.byID[string(id)]; g != nil && g.mayBeActive && g.typ != typeShare {
			active = append(active, g)
		}
	}
	known, err := p.readSubscriptions(ctx, active)
	if err != nil {
		return nil, err
	}
	var consumers []*mirrorv1.RevertRequest_Consumer
	for _, g := range active {
		topics, found := known[g.id]
		if !found {
			return nil, errUnknownSubscription
		}
		slices.Sort(topics)
		for _, topic := range slices.Compact(topics) {
			consumers = append(consumers, &mirrorv1.RevertRequest_Consumer{Group: []byte(g.id), Topic: topic})
		}
	}
	return consumers, nil
}
