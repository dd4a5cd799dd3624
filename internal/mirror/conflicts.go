package mirror

import (
	"fmt"

	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// ConflictRemedy returns what to do about a local topic that has the name of a selected topic of the source. It advises a
// deletion only if the two are unrelated.
func ConflictRemedy(img *metadata.Image, m *clusterv1.Mirror, name string, sourceTopicID metadata.ID) string {
	t := img.TopicByName(name)
	if t == nil {
		return fmt.Sprintf("it collides with %s, because metric names do not distinguish '.' from '_'; "+
			"exclude it, or delete %[1]s here if you do not need its records", img.CollidingTopic(name))
	}
	related := t.Mirror.GetSourceClusterId() == m.GetSourceClusterId()
	switch {
	case related && t.Mirroring():
		return fmt.Sprintf("mirror %s already copies it, so exclude it", t.Mirror.GetMirror())
	case related:
		earlier := t.Mirror.GetMirror()
		undo := fmt.Sprintf("run 'chronik-server mirror undo %s %s'", earlier, t.Name)
		if earlier == m.GetName() {
			return "it was cut over from this source, and stays writable; to make it a copy again, " + undo
		}
		if img.Mirror(earlier) == nil {
			undo = fmt.Sprintf("create the mirror as %s, and %s", earlier, undo)
		}
		return "it was cut over from this source; exclude it to keep it writable, or to make it a copy again, " + undo
	case t.ID == sourceTopicID && t.Restore != nil:
		return fmt.Sprintf("it was restored from a backup, and the source's topic has the same ID; if the source has taken over since that restore, "+
			"run 'chronik-server mirror reverse %s', and otherwise save any records that the source lacks, and delete it here to copy it", m.GetName())
	case t.ID == sourceTopicID:
		return fmt.Sprintf("the source's topic has the same ID; if the source has taken over from this cluster, "+
			"run 'chronik-server mirror reverse %s', and otherwise exclude it, or delete it here if you do not need its records", m.GetName())
	}
	return "exclude it, or delete it here if you do not need its records"
}
