package metasync

import (
	"context"
	"slices"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/mirror"
	"github.com/chronik-stream/chronik/internal/mirror/source"
)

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
		values = quotaValues(quotas)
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
