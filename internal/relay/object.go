package relay

import (
	"fmt"
	"hash/crc32"
	"io"
	"maps"
	"slices"
	"sort"
	"sync/atomic"
	"time"

	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
	relayv1 "github.com/chronik-stream/chronik/proto/relay/v1"
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// objectKey names an object. Each upload has a new random id, so no object is ever replaced.
type objectKey struct {
	leader int32
	id     uint64
}

// name returns the key in the store. It starts with the id, because stores scale with the diversity of the prefixes.
func (k objectKey) name(cluster string) string {
	return fmt.Sprintf("%s%016x-%d", manifest.RelayPrefix(cluster), k.id, k.leader)
}

// object is the batches of one upload. While it is open, the relay's mu guards it. It then belongs to its goroutine,
// and is immutable once it is carried.
type object struct {
	sections []*section
	size     int64 // of the sections, each counted once
	held     []*Held
	id       uint64 // of the upload that has succeeded

	due  time.Time     // of the upload
	full chan struct{} // closed if the object has reached objectBytes
	// ready is closed when the batches may be appended: the object and all earlier ones are carried or abandoned.
	ready   chan struct{}
	carried atomic.Bool // the transfer has ended
}

// section is the payloads that a set of followers needs.
type section struct {
	followers []int32 // in ascending order
	payloads  [][]byte
	size      int64
	copies    []sectionCopy // one for each follower; after the transfer, only for those that have staged it
}

// sectionCopy is the position of a section in a follower's range of the object.
type sectionCopy struct {
	follower int32
	position int64
}

// add appends the payloads of batches to the section of their followers, and returns their offset in it. It keeps followers.
func (o *object) add(followers []int32, appends []storage.Append) (s *section, offset int64) {
	slices.Sort(followers)
	i, found := slices.BinarySearchFunc(o.sections, followers, func(s *section, f []int32) int { return slices.Compare(s.followers, f) })
	if !found {
		o.sections = slices.Insert(o.sections, i, &section{followers: followers})
	}
	s = o.sections[i]
	offset = s.size
	for i := range appends {
		s.payloads = append(s.payloads, appends[i].Batch.Payload())
		s.size += int64(len(appends[i].Batch.Payload()))
	}
	o.size += s.size - offset
	return s, offset
}

// layOut moves the payloads out of the sections, and returns them with each follower's range. Only followers that need
// the same sections share a range. With one copy of each section, a follower of a large cluster would need either many
// requests, which stores charge for, or most of the object.
func (o *object) layOut() (*content, map[int32]*relayv1.StageRequest_Range) {
	needs := map[int32][]*section{}
	for _, s := range o.sections {
		for _, id := range s.followers {
			needs[id] = append(needs[id], s)
		}
	}
	c, ranges, followers := &content{}, map[int32]*relayv1.StageRequest_Range{}, slices.Sorted(maps.Keys(needs))
	for _, id := range followers {
		first := followers[slices.IndexFunc(followers, func(other int32) bool { return slices.Equal(needs[other], needs[id]) })]
		if first == id {
			ranges[id] = c.addSections(needs[id])
		} else {
			ranges[id] = ranges[first]
		}
		position := ranges[id].GetPosition()
		for _, s := range needs[id] {
			s.copies = append(s.copies, sectionCopy{id, position})
			position += s.size
		}
	}
	for _, s := range o.sections {
		s.payloads = nil
	}
	return c, ranges
}

// keepStaged forgets the copies of the followers that have not staged their range.
func (o *object) keepStaged(staged map[int32]bool) {
	for _, s := range o.sections {
		s.copies = slices.DeleteFunc(s.copies, func(c sectionCopy) bool { return !staged[c.follower] })
	}
}

// content is the concatenation of slices.
type content struct {
	pieces [][]byte
	ends   []int64 // parallel to pieces
	size   int64
}

func (c *content) add(p []byte) {
	c.size += int64(len(p))
	c.pieces, c.ends = append(c.pieces, p), append(c.ends, c.size)
}

// addSections adds the payloads of sections, and returns their range.
func (c *content) addSections(sections []*section) *relayv1.StageRequest_Range {
	added := &relayv1.StageRequest_Range{Position: c.size}
	for _, s := range sections {
		for _, p := range s.payloads {
			added.Crc = crc32.Update(added.Crc, castagnoli, p)
			c.add(p)
		}
		added.Size += s.size
	}
	return added
}

// ReadAt implements io.ReaderAt.
func (c *content) ReadAt(p []byte, off int64) (n int, err error) {
	for i := sort.Search(len(c.ends), func(i int) bool { return c.ends[i] > off }); i < len(c.pieces) && n < len(p); i++ {
		start := c.ends[i] - int64(len(c.pieces[i]))
		n += copy(p[n:], c.pieces[i][off+int64(n)-start:])
	}
	if n < len(p) {
		return n, io.EOF
	}
	return n, nil
}
