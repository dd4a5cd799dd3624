package loop

import (
	"github.com/chronik-stream/chronik/internal/controller"
	"github.com/chronik-stream/chronik/internal/metadata"
)

// Seeds provides the image that a new cluster starts with.
type Seeds interface {
	// Initial returns the seed of a cluster that has no entry yet, or nil if it starts empty.
	Initial() *controller.Seed
	// Resume returns the seed that is being loaded. If this node does not have it, the node exits.
	Resume(metadata.Seeding) (*controller.Seed, error)
}

// initialSeed returns the seed that the first entry of a cluster must announce, or nil.
func (l *Loop) initialSeed(img *metadata.Image) *controller.Seed {
	if l.opts.Seeds == nil || img.ClusterID() != "" {
		return nil
	}
	return l.opts.Seeds.Initial()
}

// loadSeed proposes the rest of the seed, and returns the complete image. The queue is still closed, so no broker
// can register and act on a part of the metadata.
func (l *Loop) loadSeed(lead *leadership, img *metadata.Image) (*metadata.Image, error) {
	if img.Seeding().Remaining == 0 {
		return img, nil
	}
	seed, err := l.opts.Seeds.Resume(img.Seeding())
	if err != nil {
		return nil, err
	}
	l.log.Info("loading initial metadata", "records", seed.Start().Remaining, "remaining", img.Seeding().Remaining)
	for img.Seeding().Remaining > 0 {
		if img, err = l.propose(lead, seed.Next(img, l.env())); err != nil {
			return nil, err
		}
	}
	l.log.Info("loaded initial metadata", "topics", img.TopicCount(), "partitions", img.PartitionCount())
	return img, nil
}
