package kafkadata

import (
	"errors"
	"path/filepath"
	"regexp"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/storage/segment"
)

// registryKey matches the keys of Chronik's schema registry, also of the kinds that a later release adds.
var registryKey = regexp.MustCompile(`^[a-z]+/\d+/`)

var errForeignKey = errors.New("it has records that Chronik's schema registry has not written")

// checkRegistryLog accepts the registry's topic only as an export has left it. In Kafka, it is an ordinary topic, which
// any application may have created or written to.
func (p *Plan) checkRegistryLog() {
	for _, l := range p.logs {
		if l.ID.Topic != metadata.SchemaRegistryTopic {
			continue
		}
		for _, s := range l.segments {
			err := WalkSegment(p.fs, filepath.Join(l.dir, s.files[logSuffix].Name), s.size, checkRegistryKey)
			switch name := l.ID.String(); {
			case ignoreMissing(err) == nil, segment.IsCorrupt(err) && l.outdated(s, err): // a running Kafka may have compacted the segment
				continue
			case errors.Is(err, errForeignKey):
				p.Findings.block("topic "+l.ID.Topic, "Chronik reserves this name, and "+err.Error(),
					"copy its records to another topic, and delete it in Kafka")
			case !p.Findings.blocks(name):
				p.Findings.block(name, s.files[logSuffix].Name+": "+err.Error(), corruptRemedy)
			}
			return
		}
	}
}

func checkRegistryKey(r coordinator.Record) error {
	if !registryKey.Match(r.Key) {
		return errForeignKey
	}
	return nil
}
