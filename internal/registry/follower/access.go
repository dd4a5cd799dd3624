package follower

import (
	"fmt"
	"strings"

	"github.com/chronik-stream/chronik/internal/registry/state"
)

// accessNotes reports the subjects that the ACLs of the applications' topics do not cover, such as record names and Protobuf imports.
// Another registry does not use Kafka's ACLs, so the source has none for them that a mirror could copy.
func (w *worker) accessNotes(topic string, source *state.State) []string {
	if !w.o.EnforcesACLs || topic == state.Topic {
		return nil
	}
	for subject := range source.Subjects("", state.All) {
		if !strings.HasSuffix(subject, "-key") && !strings.HasSuffix(subject, "-value") {
			return []string{fmt.Sprintf("subjects such as %q need separate ACLs here, because those of the topics do not cover them; "+
				`follow "Grant access to the schemas" in docs/migration/mirror.md`, subject)}
		}
	}
	return nil
}
