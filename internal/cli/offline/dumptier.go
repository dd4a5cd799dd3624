package offline

import (
	"fmt"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/storage/segment"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
	"github.com/chronik-stream/chronik/internal/tier/object"
)

// tieredKind returns the kind of a file that has the extension of an object of tiered storage.
func tieredKind(file string) (kind manifest.Kind, ok bool) {
	kind = manifest.Kind(strings.TrimPrefix(filepath.Ext(strings.TrimSuffix(file, manifest.UndecidedSuffix)), "."))
	return kind, kind == manifest.KindData || kind == manifest.KindPage || kind == manifest.KindRoot
}

// tiered prints an object of tiered storage.
func (d *dump) tiered(file string, kind manifest.Kind, from int64) error {
	if kind == manifest.KindData {
		return d.dataObject(file, from)
	}
	p, err := vfs.ReadNamed(d.fs, file, manifest.MaxSize)
	if err != nil {
		return fmt.Errorf("cannot read %s: %w", file, err)
	}
	root := new(manifest.Root)
	if kind == manifest.KindRoot {
		root, err = manifest.DecodeRoot(p)
	} else {
		root.Tail, err = manifest.DecodePage(p)
	}
	if err != nil {
		return d.problem(file, err)
	}
	fields := append([]field{{"file", file}}, extentFields(root.Extent())...)
	if kind == manifest.KindRoot {
		fields = append(fields, field{"logStart", root.Start}, field{"producerStateBytes", len(root.Producers)})
	}
	return d.showWithDetails(item{kind: string(kind), fields: fields}, manifestItems(root, from))
}

// showWithDetails prints the line of a file and, without --verify, its entries.
func (d *dump) showWithDetails(file item, details []item) error {
	if err := d.show(file); err != nil || d.summary {
		return err
	}
	for _, i := range details {
		i.indent = "  "
		if err := d.show(i); err != nil {
			return err
		}
	}
	return nil
}

func manifestItems(root *manifest.Root, from int64) (items []item) {
	refer := func(kind manifest.Kind, n metadata.ObjectName, e manifest.Extent) {
		if e.End > from {
			name := path.Base(manifest.Partition{}.Key(n, kind))
			fields := append([]field{{"name", name}, {"cluster", n.Cluster}}, extentFields(e)...)
			items = append(items, item{kind: "entry", name: name, fields: fields})
		}
	}
	for _, p := range root.Pages {
		refer(manifest.KindPage, p.Name, p.Extent)
	}
	for _, o := range root.Tail {
		refer(manifest.KindData, o.Name, o.Extent)
	}
	for _, e := range root.Epochs {
		items = append(items, item{kind: "epoch", fields: []field{{"leaderEpoch", e.Epoch}, {"first", e.Start}}})
	}
	for _, a := range root.Aborted {
		items = append(items, abortedItem(object.Aborted{AbortedTxn: a, Last: object.MarkerFollows}))
	}
	return items
}

func extentFields(e manifest.Extent) []field {
	return []field{{"first", e.Start}, {"last", e.End - 1}, {"bytes", e.Bytes}, {"maxTimestamp", e.MaxTimestamp}}
}

func abortedItem(a object.Aborted) item {
	fields := []field{{"producerId", a.ProducerID}, {"first", a.First}}
	if a.Last != object.MarkerFollows {
		fields = append(fields, field{"last", a.Last})
	}
	return item{kind: "aborted", fields: fields}
}

// dataObject prints the footer and the batches of a data object. It continues after a corrupt chunk.
func (d *dump) dataObject(file string, from int64) error {
	r, err := d.openSegment(file)
	if err != nil {
		return err
	}
	defer r.f.Close()
	x, err := object.ReadIndex(r.f, r.size)
	if err != nil {
		return d.problem(file, err)
	}
	var aborted []item
	for _, a := range x.Aborted {
		if a.Last >= from {
			aborted = append(aborted, abortedItem(a))
		}
	}
	extent := manifest.Extent{Start: x.Base, End: x.End, Bytes: x.Size - x.FooterSize, MaxTimestamp: x.MaxTimestamp}
	fields := slices.Concat([]field{{"file", file}}, extentFields(extent), []field{{"chunks", len(x.Chunks)}})
	if err := d.showWithDetails(item{kind: "object", fields: fields}, aborted); err != nil {
		return err
	}
	d.kraft = false
	var p []byte
	for _, c := range x.Chunks[x.Find(from):] {
		p = slices.Grow(p[:0], int(c.Size))[:c.Size]
		if err := segment.ReadFull(r.f, p, c.Pos); err != nil {
			return fmt.Errorf("cannot read %s: %w", file, err)
		}
		if err := d.chunk(file, c, p, from); err != nil {
			return err
		}
	}
	return nil
}

func (d *dump) chunk(file string, c object.Chunk, p []byte, from int64) error {
	at := c.Pos
	for b, err := range c.Batches(p) {
		if err != nil {
			return d.problem(file+":"+strconv.FormatInt(at, 10), err)
		}
		if !d.summary && b.LastOffset() >= from {
			if err := d.batch(file, at, b); err != nil {
				return err
			}
		}
		at += int64(len(b))
	}
	return d.interrupted()
}
