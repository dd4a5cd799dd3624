package export

import (
	"slices"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/kafkadata"
)

// HasDynamicQuorum reports whether Kafka would expect the voters in its metadata log.
func HasDynamicQuorum(cfg *config.Config) bool {
	notes := cfg.Notes()
	applies := func(name string) bool {
		return slices.ContainsFunc(notes, func(n config.Note) bool { return n.Name == name && n.Outcome != config.Ignored })
	}
	// Chronik prefers these variables to the bootstrap servers, but Bitnami's image uses them only to format a dynamic quorum.
	hasInitial := applies("KAFKA_INITIAL_CONTROLLERS") || applies("KAFKA_INITIAL_CONTROLLERS_FILE")
	return applies("controller.quorum.bootstrap.servers") || hasInitial && !applies("controller.quorum.voters")
}

// ControllerListener returns the listener of a dynamic quorum, or "" for a static one.
func (s *Snapshot) ControllerListener() string {
	if len(s.Image.Voters) == 0 || len(s.Image.Voters[0].Endpoints) == 0 {
		return ""
	}
	return s.Image.Voters[0].Endpoints[0].Name
}

// quorum covers a snapshot that was written without the node's configuration.
func (r *report) quorum(c *config.Config, s *Snapshot) {
	if HasDynamicQuorum(c) && s.ControllerListener() == "" {
		r.add(kafkadata.Changed, "quorum", "the snapshot has no voters, so Kafka elects no controller with controller.quorum.bootstrap.servers",
			"set controller.quorum.voters instead, or write the snapshot with --controller-listener before you convert the nodes")
	}
}
