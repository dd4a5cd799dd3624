package relay

import (
	"fmt"
	"hash/crc32"
	"io"
	"slices"
	"sort"
	"sync/atomic"
	"time"

	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
	relayv1 "github.com/chronik-stream/chronik/proto/relay/v1"
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// clusterPrefix is the prefix of a cluster's objects. Its dot keeps it apart from the prefixes of tiered storage and
// backups, so that their sweeps and checks never see these objects.
func clusterPrefix(cluster string) string { return "zone.relay/" + manifest.ClusterPrefix(cluster) }

// objectKey names an object. Each upload has a new random id, so no object is ever replaced.
type objectKey struct {
	leader int32
	id     uint64
}

// name returns the key in the store. It starts with the id, because stores scale with the diversity of the prefixes.
func (k objectKey) name(cluster string) string {
	return fmt.Sprintf("%s%016x-%d", clusterPrefix(cluster), k.id, k.leader)
}

// object is the batches of one upload. While it is open, the relay's mu guards it. It then belongs to its goroutine,
// and is immutable once it is carried.
type object struct {
	sections []*section
	size     int64
	held     []*Held
	id       uint64 // of the upload that has succeeded

	due  time.Time     // of the upload
	full chan struct{} // closed if the object has reached objectBytes
	// ready is closed when the batches may be appended: the object and all earlier ones are carried or abandoned.
	ready   chan struct{}
	carried atomic.Bool // the transfer has ended
}

// section is the part of an object that a set of followers needs.
type section struct {
	followers []int32 // in ascending order
	payloads  [][]byte
	size      int64
	position  int64
	crc       uint32
	staged    []int32 // the followers that have the section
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

// layOut moves the payloads out of the sections, and returns them with the ranges that each follower needs.
func (o *object) layOut() (*content, map[int32][]*relayv1.StageRequest_Range) {
	c, ranges := &content{}, map[int32][]*relayv1.StageRequest_Range{}
	for _, s := range o.sections {
		s.position = c.size
		for _, p := range s.payloads {
			s.crc = crc32.Update(s.crc, castagnoli, p)
			c.add(p)
		}
		s.payloads = nil
		for _, id := range s.followers {
			ranges[id] = append(ranges[id], &relayv1.StageRequest_Range{Position: s.position, Size: s.size, Crc: s.crc})
		}
	}
	return c, ranges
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
