package metasync

import (
	"cmp"
	"maps"

	"github.com/chronik-stream/chronik/internal/controller"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/mirror"
)

// CanTier reports whether a cluster can tier its mirrored topics.
func CanTier(img *metadata.Image) bool {
	return cmp.Or(controller.RequireTieredMirrors(img), img.RequireTiering()) == nil
}

// initialValues returns the properties of a new copy.
func (c sourceConfig) initialValues(img *metadata.Image) map[string]*string {
	values := maps.Clone(c.values)
	if CanTier(img) {
		maps.Copy(values, mirror.TieringConfigs(c.settings))
	}
	return values
}

// tieringNotes returns a note if only the source's topic is tiered.
func (c sourceConfig) tieringNotes(img *metadata.Image, topic string) []string {
	t := img.TopicByName(topic)
	if mirror.TieringConfigs(c.settings) == nil || t == nil && CanTier(img) || t != nil && t.Tiered() {
		return nil
	}
	return []string{"the source's topic is tiered, but the copy keeps its whole history on disk; set remote.storage.enable=true on it"}
}
