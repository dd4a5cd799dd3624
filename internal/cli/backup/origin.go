package backup

import (
	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/ops"
	"github.com/chronik-stream/chronik/internal/ops/backups"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

// origin is the point that the whole cluster was restored from.
type origin struct {
	Store         string        `json:"store"`
	ClusterID     string        `json:"clusterId"`
	Point         backups.Point `json:"point"`
	SourceNeeded  bool          `json:"sourceNeeded"`
	LoweredTopics int32         `json:"loweredTopics"` // they got fewer replicas than in the source
	Lowered       []lowered     `json:"lowered"`       // the first of them
}

type lowered struct {
	Topic                   string `json:"topic"`
	ReplicationFactor       int32  `json:"replicationFactor"`
	SourceReplicationFactor int32  `json:"sourceReplicationFactor"`
}

// newOrigin returns nil if the cluster was not restored.
func newOrigin(r *adminv1.ClusterRestore) *origin {
	if r.GetPoint() == nil {
		return nil
	}
	o := &origin{r.GetStore(), r.GetClusterId(), *backups.PointOf(r.GetPoint()), r.GetSourceNeeded(), r.GetLoweredTopics(), []lowered{}}
	for _, l := range r.GetLowered() {
		o.Lowered = append(o.Lowered, lowered{l.GetTopic(), l.GetFactor(), l.GetSourceFactor()})
	}
	return o
}

func (o *origin) table(t *command.Table) {
	t.Line("restored from: %s point %d of cluster %s (%s) in %s", state(o.Point), o.Point.ID, o.ClusterID, formatTime(o.Point.Time), o.Store)
	if o.SourceNeeded {
		t.Line("  the source is still needed; keep its objects and the restore.* properties")
	} else {
		t.Line("  the source is no longer needed")
	}
	for _, l := range o.Lowered {
		t.Line("  the replication factor of %s was lowered from %d to %d", l.Topic, l.SourceReplicationFactor, l.ReplicationFactor)
	}
	if more := int(o.LoweredTopics) - len(o.Lowered); more > 0 {
		t.Line("  the replication factor was lowered for %s", ops.Plural(more, "other topic"))
	}
}
