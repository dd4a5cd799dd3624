package restore

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/backup/archive"
	"github.com/chronik-stream/chronik/internal/backup/point"
	"github.com/chronik-stream/chronik/internal/metadata"
)

// topicConfigs returns the configuration of a restored topic, and a warning for each setting that it adds. A topic from
// another cluster keeps that cluster's defaults where the defaults here would delete its records.
func (m *Manager) topicConfigs(ctx context.Context, s *source, c *contents, t *metadata.Topic) (map[string]string, []string, error) {
	if s.name.Cluster == m.o.Cluster.Image().ClusterID() {
		return t.Configs, nil, nil
	}
	theirs, err := m.defaultRetention(ctx, s, c)
	if err != nil {
		return nil, nil, err
	}
	configs := theirs.Preserving(point.RetentionOf(m.o.Resolve(nil)))
	if t.Tiered() && strings.Contains(theirs.Policy, "compact") { // it is never compacted, whatever the default
		delete(configs, "cleanup.policy")
	}
	var warnings []string
	for _, name := range slices.Sorted(maps.Keys(configs)) {
		if _, overridden := t.Configs[name]; !overridden {
			warnings = append(warnings, fmt.Sprintf("the topic gets %s=%s, the default of cluster %s, because the default of this "+
				"cluster could delete its records", name, configs[name], s.name.Cluster))
		}
	}
	maps.Copy(configs, t.Configs)
	return configs, warnings, nil
}

// defaultRetention returns the defaults of the cluster that wrote a point. If its root lacks them, only the dynamic ones
// are known, and the others are assumed to equal the defaults here.
func (m *Manager) defaultRetention(ctx context.Context, s *source, c *contents) (point.Retention, error) {
	root, err := s.archive.Root(ctx, s.name)
	if err != nil && !archive.IsFault(err) {
		return point.Retention{}, err
	}
	if root.Writer != nil && root.Writer.Defaults != (point.Retention{}) {
		return root.Writer.Defaults, nil
	}
	dynamic := map[string]string{}
	for name, value := range c.image.Config(metadata.ResourceBroker, "") {
		if setting, isDefault := strings.CutPrefix(name, "log."); isDefault {
			dynamic[setting] = value
		}
	}
	return point.RetentionOf(m.o.Resolve(dynamic)), nil
}
