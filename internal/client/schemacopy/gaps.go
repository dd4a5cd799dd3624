package schemacopy

import (
	"context"
	"maps"
	"math"
	"net/http"
	"slices"

	"github.com/chronik-stream/chronik/internal/client/subjects"
)

// maxGaps bounds the requests for unlisted IDs.
const maxGaps = 200

// warnOfUnlistedIDs looks for schemas that the lists of a running source have omitted.
func (s *snapshot) warnOfUnlistedIDs(ctx context.Context, source *subjects.Client, isKarapace bool) {
	gaps := s.gaps()
	statuses, err := subjects.Each(ctx, gaps, func(ctx context.Context, id int) (int, error) {
		_, err := source.ByID(ctx, id)
		if status := subjects.Status(err); status/100 == 4 && !subjects.IsTemporary(err) {
			return status, nil
		}
		return http.StatusOK, err
	})
	if err != nil { // the listed versions are still worth copying
		s.warnf("cannot check whether the source serves IDs that its subjects do not list: %v", err)
		return
	}
	served, denied, missing := map[int]bool{}, map[int]bool{}, map[int]bool{}
	for i, id := range gaps {
		switch {
		case statuses[i] == http.StatusOK:
			served[id] = true
		case id > s.maxID:
		case statuses[i] == http.StatusForbidden:
			denied[id] = true
		default:
			missing[id] = true
		}
	}
	if len(denied) > 0 {
		s.warnf("the source denies access to some IDs, such as %s, so the copy lacks their subjects; "+
			"to copy all, remove the ACLs that deny its user access, and repeat the copy", someIDs(denied))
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

// gaps returns a sample of the unknown IDs: both ends of each range, starting with the newest range.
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
	sample := []int{s.maxID}
	for _, id := range slices.Backward(slices.Sorted(maps.Keys(known))) {
		sample = append(sample, id+1, id-1)
	}
	for _, id := range sample {
		if id > 0 && id <= math.MaxInt32 && !known[id] && len(ids) < maxGaps {
			ids, known[id] = append(ids, id), true
		}
	}
	return ids
}
