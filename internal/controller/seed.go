package controller

import (
	"slices"

	"github.com/chronik-stream/chronik/internal/metadata"
)

// Seed loads an existing metadata image of any size into a new cluster, one log entry at a time. Each entry
// records the progress, so another controller with the same image can resume. No command may be decided until
// the last entry is applied.
type Seed struct {
	image   *metadata.Image
	records []*metadata.Record
}

// NewSeed returns a Seed for image, which must have no cluster id. The new cluster must be bootstrapped with
// Env.Features set to the result of Seed.Features.
func NewSeed(image *metadata.Image) *Seed {
	s := &Seed{image: image}
	if image.HasMembership() {
		s.records = append(s.records, image.Balancer().Record())
	}
	for r := range image.Records() {
		if r.GetFeatureLevel() == nil {
			s.records = append(s.records, r)
		}
	}
	return s
}

// Features returns the value of Env.Features that bootstraps a cluster at the feature levels of the seed's
// image.
func (s *Seed) Features() []metadata.FeatureRange {
	features := metadata.SupportedFeatures()
	for i := range features {
		features[i].Max = s.image.FeatureLevel(features[i].Name)
	}
	return slices.DeleteFunc(features, func(f metadata.FeatureRange) bool { return f.Max == 0 })
}

// Start returns the progress that the cluster's first entry must record.
func (s *Seed) Start() metadata.Seeding {
	return metadata.Seeding{Digest: s.image.Digest(), Remaining: uint64(len(s.records))}
}

// Next returns the records of the next entry to load. img is the cluster's current image, in which the loading
// of this seed must be in progress.
func (s *Seed) Next(img *metadata.Image, env Env) []*metadata.Record {
	d, progress := newDecision(img, env), img.Seeding()
	d.bytes = metadata.RecordSize(progress.Record())
	if len(s.image.ScramCredentials()) > 0 {
		d.ensureSaltSecret()
	}
	for i, r := range s.records[len(s.records)-int(progress.Remaining):] {
		// Skip ahead, because the cluster that the image came from may still be allocating producer ids.
		if ids := r.GetProducerIds(); ids != nil && img.HasMirroring() {
			r = d.producerIDJump(ids.GetNext())
		}
		if i > 0 && !d.fits(r) {
			break
		}
		d.emit(r)
		progress.Remaining--
	}
	if progress.Remaining == 0 {
		progress = metadata.Seeding{}
	}
	return append(d.records, progress.Record())
}
