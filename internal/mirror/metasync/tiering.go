package metasync

import (
	"cmp"
	"errors"
	"maps"
	"strings"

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

// tieringNotes returns a note if only the source uploads the topic's records.
func (c sourceConfig) tieringNotes(img *metadata.Image, topic string) []string {
	t := img.TopicByName(topic)
	const paused = "remote.log.copy.disable"
	if t != nil && t.Tiered() && strings.EqualFold(t.Configs[paused], "true") && !strings.EqualFold(c.settings[paused].Value, "true") {
		return []string{"the copy uploads no records, because only it has " + paused + "=true; remove that property"}
	}
	if mirror.TieringConfigs(c.settings) == nil || t == nil && CanTier(img) || t != nil && t.Tiered() {
		return nil
	}
	return []string{"the source's topic is tiered, but the copy keeps its whole history on disk; set remote.storage.enable=true on it"}
}

// errTieredCopy needs the operator, because disabling the tiering would delete the copy's history.
var errTieredCopy = errors.New("the source compacts the topic, but the copy is tiered and cannot be compacted; " +
	"while the source is intact, delete the topic here, so that it is copied again without tiering")

func (c sourceConfig) compacted() bool {
	return strings.Contains(text(c.values["cleanup.policy"]), "compact")
}

// uncompactedValues returns the properties for a tiered copy of a compacted topic. The copy keeps its policy, so after a
// failover it would apply a retention that the source ignores.
func (c sourceConfig) uncompactedValues() map[string]*string {
	values := maps.Clone(c.values)
	if !strings.Contains(text(values["cleanup.policy"]), "delete") {
		values["retention.ms"], values["retention.bytes"] = new("-1"), new("-1")
	}
	delete(values, "cleanup.policy")
	return values
}
