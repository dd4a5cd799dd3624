package backup

import (
	"strings"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/backups"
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

	OnlyBackup            bool `json:"onlyBackup"`            // the cluster has no complete point of its own
	OlderPointsNeedSource bool `json:"olderPointsNeedSource"` // but the cluster and its newest complete point do not

	DroppedTopics int32    `json:"droppedTopics"` // their own restore was unfinished at the point
	Dropped       []string `json:"dropped"`       // those that the user may describe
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
	o := &origin{
		Store: r.GetStore(), ClusterID: r.GetClusterId(), Point: *backups.PointOf(r.GetPoint()), SourceNeeded: r.GetSourceNeeded(),
		LoweredTopics: r.GetLoweredTopics(), Lowered: []lowered{},
		OnlyBackup: r.GetOnlyBackup(), OlderPointsNeedSource: r.GetOlderPointsNeedSource(),
		DroppedTopics: r.GetDroppedTopics(), Dropped: append([]string{}, r.GetDropped()...),
	}
	for _, l := range r.GetLowered() {
		o.Lowered = append(o.Lowered, lowered{l.GetTopic(), l.GetFactor(), l.GetSourceFactor()})
	}
	return o
}

// advice states what the operator may do with the source of the cluster that s describes.
func (o *origin) advice(s *status) string {
	const unread = "the cluster has finished reading the source; remove the restore.* properties, but keep the source's objects"
	switch {
	case o.SourceNeeded:
		return "the source is still needed; keep its objects and the restore.* properties"
	case o.OnlyBackup:
		return unread + ": they are the only backup until 'chronik-server backup create' has written a complete point"
	case o.OlderPointsNeedSource:
		return unread + ": older points need them until they expire or are deleted; 'chronik-server backup list' marks those points"
	case o.DroppedTopics > 0:
		return unread + ": they may have the only copy of " + client.Plural(int(o.DroppedTopics), "topic") + " that the restore dropped"
	case !s.healthy():
		return unread + " until the backups of this cluster are healthy"
	case o.Store == s.Store:
		id := o.ClusterID
		if strings.HasPrefix(id, "-") { // a generated ID may look like a flag
			id = "-- " + id
		}
		return "the source is no longer needed; remove the restore.* properties; this cluster's store has the same URL, so delete the " +
			"source's objects only with 'chronik-server backup delete-cluster " + id + "'"
	}
	return "the source is no longer needed; remove the restore.* properties"
}

func (o *origin) table(t *command.Table, s *status) {
	t.Line("restored from: %s point %d of cluster %s (%s) in %s", state(o.Point), o.Point.ID, o.ClusterID, formatTime(o.Point.Time), o.Store)
	t.Line("  %s", o.advice(s))
	for _, topic := range o.Dropped {
		// The points do not have the topic under this name if its restore used --as.
		t.Line("  %s was dropped, because its own restore was unfinished at the point; repeat that 'chronik-server backup restore' "+
			"with the topic's original name and --from %s", topic, o.ClusterID)
	}
	if len(o.Dropped) > 0 && o.Store != s.Store && !o.SourceNeeded {
		t.Line("  --from reads this cluster's store, so first copy the source's directory of that cluster there")
	}
	for _, l := range o.Lowered {
		t.Line("  the replication factor of %s was lowered from %d to %d", l.Topic, l.SourceReplicationFactor, l.ReplicationFactor)
	}
	if more := int(o.LoweredTopics) - len(o.Lowered); more > 0 {
		t.Line("  the replication factor was lowered for %s", client.Plural(more, "other topic"))
	}
}
