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
