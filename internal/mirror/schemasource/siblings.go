package schemasource

import (
	"context"
	"fmt"
	"time"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/mirror/source"
)

// One reader serves all mirrors of a cluster ID. Different clusters can report one ID, as after a copied Compose file or behind a
// gateway with virtual clusters. The records of one would then decode with the schemas of the other.

// siblingTimeout keeps the lag below a promotion's quiet period while a sibling's source does not respond.
const siblingTimeout = 2 * time.Second

// Sibling is another mirror that relies on a Reader's schemas.
type Sibling struct {
	Name   string
	Paused bool // its source gets no requests, so the last sighting applies
	Client func() (*source.Client, error)
}

// sighting is where the source of a sibling stores its schemas, if that differed from the reader's location.
type sighting struct {
	location
	at time.Time
}

// checkSiblings returns an error if the source of a sibling has schemas that are not at the reader's location.
func (r *Reader) checkSiblings(ctx context.Context, own location) error {
	if own.topic == "" && (own.skipped != "" || own.obstacle != "") {
		return nil // the status already reports that schemas may be missing
	}
	ctx, cancel := context.WithTimeout(ctx, siblingTimeout)
	defer cancel()
	for _, s := range r.o.Siblings() {
		seen := r.sightings[s.Name]
		if !s.Paused && (!r.isRecent(seen.at) || seen.contradicts(own)) {
			found, err := r.locateThrough(ctx, s)
			switch {
			case err != nil: // the sibling's own status reports that it does not reach its source
			case found.contradicts(own):
				seen.location = found
			default: // a shared location must not become a difference if the source moves its schemas during a pause
				seen.location = location{}
			}
			seen.at = time.Now()
			r.sightings[s.Name] = seen
		}
		if seen.contradicts(own) {
			return fmt.Errorf("mirror %s has a source with the same cluster ID, but with another %s; only one of these mirrors can copy schemas",
				s.Name, seen.topic)
		}
	}
	return nil
}

func (r *Reader) locateThrough(ctx context.Context, s Sibling) (_ location, err error) {
	other := New(r.o)
	defer other.Close()
	other.shared, err = s.Client()
	if err != nil {
		return location{}, err
	}
	return other.locate(ctx)
}

// contradicts reports whether a location has schemas that another one lacks. A gateway can hide the ID of a topic.
func (l location) contradicts(other location) bool {
	hasIDs := l.id != metadata.ID{} && other.id != metadata.ID{}
	return l.topic != "" && (l.topic != other.topic || hasIDs && l.id != other.id)
}
