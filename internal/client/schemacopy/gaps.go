package schemacopy

import (
	"context"
	"maps"
	"math"
	"slices"

	"github.com/chronik-stream/chronik/internal/client/subjects"
)

// maxGaps bounds the requests for unlisted IDs.
const maxGaps = 100

// warnOfUnlistedIDs looks for schemas that the lists of a running source have omitted.
func (s *snapshot) warnOfUnlistedIDs(ctx context.Context, source *subjects.Client, isKarapace bool) {
	gaps := s.gaps()
	results, err := subjects.Each(ctx, gaps, func(ctx context.Context, id int) (bool, error) {
		_, err := source.ByID(ctx, id)
		if subjects.Status(err)/100 == 4 && !subjects.IsTemporary(err) {
			return false, nil
		}
		return err == nil, err
	})
	if err != nil { // the listed versions are still worth copying
		s.warnf("cannot check whether the source serves IDs that its subjects do not list: %v", err)
		return
	}
	served, missing := map[int]bool{}, map[int]bool{}
	for i, id := range gaps {
		if results[i] {
			served[id] = true
		} else if id <= s.maxID {
			missing[id] = true
		}
	}
	if len(served) > 0 {
		s.warnf("not copying IDs that the source serves without listing a version, such as %s; if they are new, or a proxy drops "+
			"query parameters, repeat the copy without a proxy; otherwise, import those that records have", someIDs(served))
	}
	if isKarapace && len(missing) > 0 { // it responds to a denied request as if nothing existed
		s.warnf("the source shows no schema for some IDs, such as %s; Karapace hides the subjects that its user may not read, "+
			"so check that user's permissions, or use --from-topic", someIDs(missing))
	}
}

// gaps returns a sample of the unknown IDs: the first of each range, starting with the newest range.
func (s *snapshot) gaps() (ids []int) {
	known := map[int]bool{0: true}
	for _, v := range s.versions {
		known[v.ID] = true
	}
	for _, v := range s.foreign {
		known[v.ID] = true
	}
	for id := range s.retired {
		known[id] = true
	}
	for _, id := range slices.Backward(slices.Sorted(maps.Keys(known))) {
		if id < math.MaxInt32 && !known[id+1] && len(ids) < maxGaps {
			ids = append(ids, id+1)
		}
	}
	return ids
}
