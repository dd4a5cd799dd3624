package point

import (
	"github.com/chronik-stream/chronik/internal/metadata"
	backupv1 "github.com/chronik-stream/chronik/proto/backup/v1"
)

// Writer describes the cluster that wrote a point.
type Writer struct {
	// Origin is zero unless the cluster was restored from a backup.
	Origin Origin
	// Scheduled is the value of backup.enable. The point's metadata has it only if it was set dynamically.
	Scheduled bool
	// Defaults applies to the topics that do not override it. The metadata has only its dynamic settings, too.
	Defaults Retention
}

// Origin is the point that a cluster was restored from.
type Origin struct {
	Store   string // the location
	Cluster string
	ID      int64
	Time    int64
}

// OriginOf returns the origin of the cluster that an image describes.
func OriginOf(img *metadata.Image) Origin {
	o := img.RestoreOrigin()
	return Origin{Store: o.GetStore(), Cluster: o.GetClusterId(), ID: o.GetPointId(), Time: o.GetPointTimeMs()}
}

func (w *Writer) message() *backupv1.Writer {
	if w == nil {
		return nil
	}
	o := w.Origin
	return &backupv1.Writer{
		Scheduled: w.Scheduled, Defaults: w.Defaults.message(),
		OriginStore: o.Store, OriginCluster: o.Cluster, OriginPoint: o.ID, OriginTime: o.Time,
	}
}

func writerOf(m *backupv1.Writer) *Writer {
	if m == nil {
		return nil
	}
	return &Writer{
		Scheduled: m.GetScheduled(),
		Defaults:  retentionOf(m.GetDefaults()),
		Origin:    Origin{Store: m.GetOriginStore(), Cluster: m.GetOriginCluster(), ID: m.GetOriginPoint(), Time: m.GetOriginTime()},
	}
}
