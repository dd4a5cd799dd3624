package state

import (
	"math"
	"slices"
	"strconv"

	"github.com/chronik-stream/chronik/internal/coordinator"
)

// Clients cache a referenced version by its number. If a failover has lost that version and another schema got its number, they
// would encode and decode with the wrong schema. A referenced subject therefore continues in a range of numbers that the source
// does not reach. As with IDs, each cycle has one range for either cluster of a pair.
const (
	numberCycle = 200
	// numberRoom is how many more versions a source can add to a subject unseen.
	numberRoom = 50
)

// numberFloor returns the start of this cluster's first range that leaves room above a version number, or 0 if there is none.
func (p Pair) numberFloor(highest int32) int32 {
	if highest > math.MaxInt32-2*numberCycle {
		return 0
	}
	start := int32(0)
	if p.Cluster < p.Source {
		start = numberCycle / 2
	}
	return (highest+numberRoom-start+numberCycle-1)/numberCycle*numberCycle + start
}

// numbering returns the number that a new version follows, and the floor that a failover has caused, or 0.
func (s *State) numbering(sub *Submission) (after, floor int32) {
	if named := sub.namedNumber(); s.continuesCopy(sub.Subject, named) {
		return named - 1, 0
	}
	floor = s.numberFloor(sub)
	return max(s.highestNumber(sub.Subject), floor), floor
}

func (s *State) highestNumber(subject string) int32 {
	if v := last(s.Versions(subject, All)); v != nil {
		return v.Number
	}
	return 0
}

// namedNumber returns the number that a client expects for its version, or a value below 1.
func (sub *Submission) namedNumber() int32 {
	if sub.Version > 0 {
		return sub.Version
	}
	n, _ := strconv.ParseInt(sub.Metadata.property(versionProperty), 10, 32) // an invalid value matches no version
	return int32(n)
}

// continuesCopy reports whether the source of a copied subject would have assigned a number next. The soft-deleted versions of a
// drill can lie above it.
func (s *State) continuesCopy(subject string, n int32) bool {
	mark := s.copies.get(subject)
	if mark == nil || mark.Missing || n <= mark.Version || s.versions.get(versionKey(subject, n-1)) == nil {
		return false
	}
	isObstacle := func(v *Version) bool { return v.Number >= n && (!v.Deleted || v.Number == n) }
	return !slices.ContainsFunc(s.Versions(subject, All), isObstacle)
}

// numberFloor returns the number that a subject's new version must exceed because of a failover, or 0. A client that names
// a lower number replaces a lost version on purpose.
func (s *State) numberFloor(sub *Submission) int32 {
	mark := s.copies.get(sub.Subject)
	if mark == nil || mark.Missing {
		return 0
	}
	floor := mark.Floor
	if floor == 0 && sub.FailedOver != nil {
		versions := s.Versions(sub.Subject, All)
		wasReferenced := func(v *Version) bool {
			return s.isReferenced(v.Subject, v.Number) || first(s.pins.under(v.key())) != nil
		}
		if slices.ContainsFunc(versions, wasReferenced) {
			if pair, failedOver := sub.FailedOver(mark.Source); failedOver {
				floor = pair.numberFloor(last(versions).Number)
			}
		}
	}
	if sub.Version > 0 && sub.Version <= floor {
		return 0
	}
	return floor
}

// recordNumberFloor returns the record that makes a subject skip its numbers only once for each failover, if any.
func (s *State) recordNumberFloor(subject string, floor int32) []coordinator.Record {
	mark := s.copies.get(subject)
	if mark == nil || mark.Floor >= floor {
		return nil
	}
	next := *mark
	next.Floor = floor
	return []coordinator.Record{Key{Kind: KindCopy, Subject: subject}.record(next)}
}

// assignVersion returns the number for a candidate, and stores it in the metadata if the client uses versionProperty.
func (s *State) assignVersion(sub *Submission, c *candidate, after int32) (int32, error) {
	if sub.Version == 0 && c.Metadata.property(versionProperty) == "" {
		digest := c.digest()
		return s.nextVersion(sub.Subject, after, func(int32) string { return digest })
	}
	numbered := func(n int32) *Content {
		content := c.Content
		content.Metadata = c.Metadata.withVersion(strconv.Itoa(int(n)))
		return &content
	}
	next, err := s.nextVersion(sub.Subject, after, func(n int32) string { return numbered(n).digest() })
	c.Content = *numbered(next)
	return next, err
}

// nextVersion returns the first free number after another for a new version, whose digest may depend on it. It skips the numbers that
// unparsed or retired schemas reference, because another schema there would change their meaning.
func (s *State) nextVersion(subject string, after int32, digest func(n int32) string) (int32, error) {
	for n := after; n < math.MaxInt32; {
		n++
		if s.versions.get(versionKey(subject, n)) == nil && !s.isReferenced(subject, n) && !s.contradictsPin(subject, n, digest(n)) {
			return n, nil
		}
	}
	return 0, Errorf(CodeNotPermitted, "Subject '%s' has reached the highest version number; use another subject.", subject)
}
