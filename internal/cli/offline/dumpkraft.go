package offline

import (
	"encoding/json"
	"path/filepath"
	"strings"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage"
)

const (
	kraftSnapshotSuffix = ".checkpoint"
	hidden              = "***"
)

// inKRaftLog reports whether a file is in the directory of Kafka's metadata log.
func inKRaftLog(path string) bool {
	if absolute, err := filepath.Abs(path); err == nil {
		path = absolute
	}
	return strings.HasPrefix(filepath.Base(filepath.Dir(path)), kraft.TopicName+"-")
}

// isKRaftControl identifies Kafka's metadata wherever the file is: such a batch starts every snapshot and every
// epoch, and clients cannot write one.
func isKRaftControl(b record.Batch) bool {
	return b.IsControl() && !b.HasProducerID() && b.Check() == nil && b.Count() > 0 &&
		b.Walk(dumpLimit, func(r record.Record) error {
			_, err := kraft.Decode(true, r.Key, r.Value)
			return err
		}) == nil
}

// inTopicLog reports whether a file is in a partition's directory, where clients may have written anything.
func inTopicLog(fsys vfs.FS, path string) bool {
	p, _ := vfs.ReadFile(fsys, filepath.Join(filepath.Dir(path), "partition.metadata"))
	id, err := storage.ParseTopicID(p)
	return err == nil && id != [16]byte{15: 1} // the ID of Kafka's metadata topic
}

// isKRaftData identifies a batch of Kafka's metadata in a copied segment, which need not have a control batch.
func isKRaftData(b record.Batch) (found bool) {
	if b.HasProducerID() || b.IsControl() {
		return false
	}
	_ = b.Walk(dumpLimit, func(r record.Record) error { // the caller reports a corrupt batch
		if r.Key == nil && !found {
			_, err := kraft.Decode(false, nil, r.Value)
			found = err == nil
		}
		return nil
	})
	return found
}

// kraftRecord prints a record of Kafka's metadata after the given fields. It never prints undecoded bytes, which
// may contain secrets.
func (d *dump) kraftRecord(fields []field, control bool, raw record.Record) error {
	r, err := kraft.Decode(control, raw.Key, raw.Value)
	if err != nil {
		d.bad++
		return d.show(item{kind: "unreadable", indent: "    ", fields: append(fields, field{"error", err.Error()})})
	}
	if c, ok := r.Data.(kraft.Config); ok && maybeSecret(c) {
		c.Value = new(hidden)
		r.Data = c
	}
	fields = append(fields, field{"type", r.Type()}, field{"version", r.Version})
	for _, f := range r.Fields() {
		switch v := f.Value.(type) {
		case []byte: // only the salts and keys of SCRAM credentials
			f.Value = hidden
		case float64:
			f.Value = &v // printed without an exponent
		case []any:
			list, err := json.Marshal(v)
			if err != nil {
				return err
			}
			f.Value = json.RawMessage(list)
		}
		fields = append(fields, field{f.Name, f.Value})
	}
	return d.show(item{kind: "kraft", indent: "    ", fields: fields})
}

// maybeSecret is also true for an unknown property, which may be the password of a plugin.
func maybeSecret(c kraft.Config) bool {
	p := config.Kind(c.ResourceType).Lookup(c.Name)
	return c.Value != nil && (p == nil || p.Sensitive() || config.CheckNoSecret(*c.Value) != nil)
}

// checkSnapshot reports a snapshot that Kafka could not load, even if all its batches are intact.
func (d *dump) checkSnapshot(path string, r *liveSegment) error {
	_, err := kraft.ReadSnapshot(kraft.File{Name: filepath.Base(path), Data: r.f, Size: r.size})
	if err != nil {
		return d.problem(path, err)
	}
	return nil
}

// verifySnapshot is verify for a snapshot, which has no indexes and no place among the segments.
func (d *dump) verifySnapshot(path string) error {
	r, err := d.openSegment(path)
	if err != nil {
		return err
	}
	defer r.f.Close()
	bad := d.bad
	if err := d.checkSnapshot(path, r); err != nil {
		return err
	}
	return d.show(d.verified(path, r.size, bad))
}
