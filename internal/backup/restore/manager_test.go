package restore

import (
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chronik-stream/chronik/internal/metadata"
)

// publisher is a Cluster that accepts no commands.
type publisher struct {
	Cluster
	image atomic.Pointer[metadata.Image]
	seen  atomic.Uint64 // the index of the image that was returned last
}

func (p *publisher) Image() *metadata.Image {
	img := p.image.Load()
	p.seen.Store(img.Index())
	return img
}

func TestAnImageIsScannedEvenIfItIsPublishedLate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster, id := new(publisher), metadata.ID{1}
		cluster.image.Store(metadata.Empty())
		m := New(Options{NodeID: 1, Cluster: cluster, Logger: slog.New(slog.DiscardHandler)})
		go func() { _ = m.Run(t.Context()) }()
		time.Sleep(time.Second)

		next, delta := metadata.Empty().Apply(1, []*metadata.Record{
			metadata.TopicRecord(id, "orders"),
			metadata.RestoreRecord(id, metadata.Restore{Point: metadata.BackupPoint{Cluster: "source", ID: 1}, Source: id}),
		})
		m.OnImage(next, delta)
		time.Sleep(time.Second) // a later subscriber is slow
		cluster.image.Store(next)
		time.Sleep(time.Second)
		if cluster.seen.Load() != next.Index() {
			t.Error("the manager has not scanned the image that it was notified of")
		}
	})
}
