package translate

import (
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/kafkadata"
	"github.com/chronik-stream/chronik/internal/metadata"
)

// paddedBooleans reports the safeguards that the import disables, because Kafka parses their values without trimming them.
// release is from releaseLevel.
func (r *report) paddedBooleans(cfg *config.Config, image *metadata.Image, release int16) {
	const unclean, allow = "unclean.leader.election.enable", "allow.everyone.if.no.acl.found"
	if rights := cfg.Rights(); release < level36 && rights != nil && rights.AllowIfNoACL && hasPaddedStaticValue(cfg, allow) {
		r.add(kafkadata.Changed, allow, "it gives all users access to resources without ACLs, whereas Kafka before 3.6 reads true "+
			"with white space as false; set it to false to keep that behavior")
	}
	if release < level39 { // dormantSettings reports any spelling
		return
	}
	effective, _ := WithDynamic(cfg, image) // Settings reports the error
	defaults, topics := image.Config(metadata.ResourceBroker, ""), 0
	for topic := range image.Topics() {
		value, isDynamic := topic.Configs[unclean]
		if !isDynamic {
			value, isDynamic = defaults[unclean]
		}
		padded := value != strings.TrimSpace(value) || !isDynamic && cfg.HasRole(config.RoleController) && hasPaddedStaticValue(cfg, unclean)
		if padded && allowsUncleanElection(effective, topic) {
			topics++
		}
	}
	if topics > 0 {
		r.add(kafkadata.Changed, unclean, "it lets a stale replica lead in %d topics, whereas Kafka's controller reads true with "+
			"white space as false; set it to false to keep that behavior", topics)
	}
}

// hasPaddedStaticValue reports whether the effective value of a property had white space around it in Kafka's file or variables.
func hasPaddedStaticValue(cfg *config.Config, name string) bool {
	v, _ := cfg.Lookup(name)
	return slices.ContainsFunc(cfg.Notes(), func(n config.Note) bool { return n.Origin == v.Origin && n.Padded })
}
