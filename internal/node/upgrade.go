package node

import (
	"fmt"
	"strings"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/metadata"
)

// warnOfGainedEffects names the properties that an earlier version ignored and that count now, as long as the configuration may be one for that version: until
// "cluster upgrade", and at the first start of a data directory unless it has the property listeners, which that version refused.
func (n *Node) warnOfGainedEffects() {
	img := n.cluster.Image()
	upgraded := img.FeatureLevel(metadata.MetadataVersion) >= metadata.LevelUsers
	if upgraded && (!n.dir.fresh || n.cfg.NamesListeners()) {
		return
	}
	list := n.live.Config().GainedEffect()
	if !upgraded {
		list = append(list, gainedByTopics(img)...)
	}
	if len(list) > 0 {
		n.log.Warn("some configured properties were ignored by earlier versions and now take effect", "properties", strings.Join(list, ", "),
			"advice", "see docs/operations/upgrades.md")
	}
}

// gainedByTopics lists the properties of topics that an earlier version ignored, each with the topics that have it.
func gainedByTopics(img *metadata.Image) (list []string) {
	for _, name := range config.KindTopic.GainedEffect() {
		example, count := "", 0
		for t := range img.Topics() {
			if _, set := t.Configs[name]; set {
				count++
				if example == "" || t.Name < example {
					example = t.Name
				}
			}
		}
		switch {
		case count == 1:
			list = append(list, fmt.Sprintf("%s of topic %s", name, example))
		case count > 1:
			list = append(list, fmt.Sprintf("%s of %d topics, such as %s", name, count, example))
		}
	}
	return list
}
