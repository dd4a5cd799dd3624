package export

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"path/filepath"

	"github.com/chronik-stream/chronik/internal/kafkadata"
	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

// Position is the end of a node's metadata log.
type Position struct {
	ClusterID string
	// Bootstrap identifies the log. Each import starts another one under the same cluster ID, again at term 1.
	Bootstrap               string `json:",omitempty"`
	Generation, Term, Index uint64
	// Imported is the end of Kafka's metadata log, if the cluster was imported.
	Imported kraft.Position `json:",omitzero"`
}

// SameLog reports whether p is in the same metadata log as a node's position. The manifest of release 0.4.0 does not
// identify its log.
func (p Position) SameLog(node Position) bool {
	return p.ClusterID == node.ClusterID && (p.Bootstrap == node.Bootstrap || node.Bootstrap == "")
}

// Covers reports whether p is in the same log as other, and at least as new by the rule of an election.
func (p Position) Covers(other Position) bool {
	return p.SameLog(other) &&
		cmp.Or(cmp.Compare(p.Generation, other.Generation), cmp.Compare(p.Term, other.Term), cmp.Compare(p.Index, other.Index)) >= 0
}

func (p Position) String() string { return fmt.Sprintf("term %d, index %d", p.Term, p.Index) }

// kraft continues the log's numbering, so that Kafka's broker epochs rise above Chronik's. It also continues the imported
// log, whose copy on a controller that missed the import would otherwise win an election.
func (p Position) kraft() kraft.Position {
	return kraft.Position{Offset: p.Imported.Offset + int64(p.Index) + 1, Epoch: p.Imported.Epoch + int32(p.Term)}
}

// Snapshot is a cluster's metadata in Kafka's form.
type Snapshot struct {
	Source   Position
	Millis   int64
	Findings kafkadata.Findings
	Image    *kraft.Image `json:"-"`
	// Moved has the dynamic settings that become lines of server.properties, by broker ID, or under "" for all brokers.
	Moved map[string]map[string]string `json:",omitempty"`
	// Recovering names the logs whose leaders have yet to report that the transactions from before an unclean election have ended.
	Recovering []string `json:",omitempty"`
	// Stamps has the stamps of the logs that a mirror has truncated; see storage.Log.Stamp.
	Stamps map[string]int32 `json:",omitempty"`
	// DisabledEnds has the values of metadata.TierPointer.DisabledEnd above 0, by log.
	DisabledEnds map[string]int64 `json:",omitempty"`
	// Purges is nil in a file of release 0.4.0.
	Purges *Purges `json:",omitempty"`
}

// A KRaft snapshot has no cluster ID. The file that nodes exchange therefore has the other fields of a Snapshot in a
// configuration record, which Kafka never sees.
var envelope = kraft.Resource{Name: "chronik"}

const envelopeKey = "export.v1"

// Save durably writes the snapshot to a file.
func (s *Snapshot) Save(fsys vfs.FS, name string) error {
	fields, err := json.Marshal(s)
	if err != nil {
		return err
	}
	image := *s.Image
	image.Configs = maps.Clone(image.Configs)
	image.Configs[envelope] = map[string]string{}
	for i := 0; len(fields) > 0; i++ { // a string of a record has less than 32 KiB
		n := min(len(fields), 16<<10)
		image.Configs[envelope][fmt.Sprint(envelopeKey, ".", i)], fields = string(fields[:n]), fields[n:]
	}
	return s.write(fsys, name, &image)
}

// LoadSnapshot reads the file of Save.
func LoadSnapshot(fsys vfs.FS, name string) (*Snapshot, error) {
	p, err := vfs.ReadFile(fsys, name)
	if err != nil {
		return nil, fmt.Errorf("read the snapshot: %w", err)
	}
	s := &Snapshot{}
	if s.Image, err = kraft.ReadSnapshot(kraft.File{Data: bytes.NewReader(p), Size: int64(len(p))}); err != nil {
		return nil, fmt.Errorf("%s is not an intact snapshot: %w; copy it again from the node that wrote it", name, err)
	}
	var fields []byte
	for i := range len(s.Image.Configs[envelope]) {
		fields = append(fields, s.Image.Configs[envelope][fmt.Sprint(envelopeKey, ".", i)]...)
	}
	if json.Unmarshal(fields, s) != nil {
		return nil, fmt.Errorf("%s does not name its cluster; use the file that --write-snapshot wrote", name)
	}
	delete(s.Image.Configs, envelope)
	return s, nil
}

// install writes the snapshot into the directory of Kafka's metadata log. Its replicas have no directories, so that
// each broker reports its own.
func (s *Snapshot) install(fsys vfs.FS, dir string) error {
	image := *s.Image
	image.Topics = map[kraft.UUID]kraft.TopicImage{}
	for id, t := range s.Image.Topics {
		image.Topics[id] = kraft.TopicImage{Name: t.Name, Partitions: map[int32]kraft.Partition{}}
		for index, p := range t.Partitions {
			p.Directories = nil
			image.Topics[id].Partitions[index] = p
		}
	}
	return s.write(fsys, filepath.Join(dir, s.Source.kraft().SnapshotName()), &image)
}

// write protects the file, because it has credentials.
func (s *Snapshot) write(fsys vfs.FS, name string, image *kraft.Image) error {
	p, err := image.EncodeSnapshot(s.Source.kraft().Epoch, s.Millis)
	if err != nil {
		return fmt.Errorf("encode the snapshot: %w", err)
	}
	return replaceProtected(fsys, name, func(w io.Writer) error {
		_, err := w.Write(p)
		return err
	})
}

// replaceProtected is replace for a file that only its owner may read.
func replaceProtected(fsys vfs.FS, name string, fill func(io.Writer) error) error {
	return replace(fsys, name, func(f vfs.File) error {
		if err := fsys.Protect(f.Name()); err != nil {
			return err
		}
		return fill(io.NewOffsetWriter(f, 0))
	})
}

// replace atomically and durably replaces a file with what fill writes.
func replace(fsys vfs.FS, name string, fill func(vfs.File) error) error {
	tmp := name + ".tmp"
	f, err := fsys.Create(tmp)
	if err != nil {
		return err
	}
	if err = errors.Join(fill(f), f.Datasync(), f.Close()); err == nil {
		err = fsys.Rename(tmp, name)
	}
	if err != nil {
		_ = fsys.Remove(tmp)
		return err
	}
	return fsys.SyncDir(filepath.Dir(name))
}
