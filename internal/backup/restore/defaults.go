package restore

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/backup/archive"
	"github.com/chronik-stream/chronik/internal/backup/point"
	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/metadata"
)

const futureTimestamps = "retention.future.timestamps"

// topicConfigs returns the configuration of a restored topic, and a warning for each setting that it adds. The topic keeps
// the defaults of its point where the current ones would delete its records. That also applies to the cluster's own points.
func (m *Manager) topicConfigs(ctx context.Context, s *source, c *contents, t *metadata.Topic) (map[string]string, []string, error) {
	var warnings []string
	writer, err := s.archive.Writer(ctx, s.name)
	if archive.IsFault(err) {
		warnings = append(warnings, fmt.Sprintf("the static defaults at the time of the point are unknown: %v; check the topic's "+
			"cleanup.policy, retention.ms and retention.bytes", err))
	} else if err != nil {
		return nil, nil, err
	}
	theirs := m.defaultRetention(writer, c)
	if t.Tiered() { // it is never compacted, whatever the default
		theirs.Policy = "delete"
	}
	configs := theirs.Preserving(point.RetentionOf(m.o.Resolve(nil)))
	overrides := maps.Clone(t.Configs)
	if m.losesTrust(c, t) {
		configs[futureTimestamps] = "trust"
		delete(overrides, futureTimestamps) // it can only be auto
	}
	for _, name := range slices.Sorted(maps.Keys(configs)) {
		if _, overridden := overrides[name]; !overridden {
			warnings = append(warnings, fmt.Sprintf("the topic gets %s=%s, the default at the time of the point, because the "+
				"current default of this cluster could delete its records", name, configs[name]))
		}
	}
	maps.Copy(configs, overrides)
	// The controller rejects a new topic with such a conflict, and the operator cannot change the settings in a point.
	fitted := config.FitLocalRetention(m.o.Resolve(configs))
	for _, name := range slices.Sorted(maps.Keys(fitted)) {
		warnings = append(warnings, fmt.Sprintf("the topic gets %s=%s, because its settings conflict with the current defaults "+
			"of this cluster; its total retention is unchanged", name, fitted[name]))
	}
	maps.Copy(configs, fitted)
	return configs, warnings, nil
}

// losesTrust reports whether timestamps in the future delayed a topic's retention at the point, and would not here.
func (m *Manager) losesTrust(c *contents, t *metadata.Topic) bool {
	setting := cmp.Or(t.Configs[futureTimestamps], c.image.Config(metadata.ResourceBroker, "")["log."+futureTimestamps], "auto")
	theirs, ours := config.Topic{FutureTimestamps: setting}, m.o.Resolve(t.Configs)
	return theirs.TrustsFuture(c.image.KafkaOrigin() != nil) && !ours.TrustsFuture(m.o.Cluster.Image().KafkaOrigin() != nil)
}

// defaultRetention returns the defaults of the cluster that wrote a point. If its root lacks them, only the dynamic ones
// are known, and the others are assumed to equal the defaults here.
func (m *Manager) defaultRetention(writer *point.Writer, c *contents) point.Retention {
	if writer != nil && writer.Defaults != (point.Retention{}) {
		return writer.Defaults
	}
	dynamic := map[string]string{}
	for name, value := range c.image.Config(metadata.ResourceBroker, "") {
		if setting, isDefault := strings.CutPrefix(name, "log."); isDefault {
			dynamic[setting] = value
		}
	}
	return point.RetentionOf(m.o.Resolve(dynamic))
}
