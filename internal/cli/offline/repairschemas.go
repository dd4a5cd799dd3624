package offline

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/registry/loss"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
	"github.com/chronik-stream/chronik/internal/storage/segment"
)

// prepareSchemaLoss warns if a topic belongs to any schema registry. With accept, it keeps the built-in registry from assigning
// the lost IDs again.
func prepareSchemaLoss(fsys vfs.FS, dir, identity, topic string, accept bool, warn func(...string)) error {
	const effect = "consumers cannot decode the records of lost schemas; "
	builtIn := topic == metadata.SchemaRegistryTopic
	switch {
	case builtIn:
		warn(effect + `follow "Recover lost schemas" in docs/applications/schemas.md`)
	case isExternalRegistry(fsys, dir, topic):
		warn(effect + `follow "Repaired topic" in docs/operations/schema-recovery.md`)
	default:
		return nil
	}
	switch {
	case !accept:
		return nil
	case !builtIn && identity == "": // the cluster may never use the built-in registry; the node moves the marker when it starts
		return loss.Mark(fsys, dir)
	}
	return markLoss(fsys, dir, identity)
}

// isExternalRegistry reports whether a topic belongs to Confluent Schema Registry or Karapace. This command does not know
// registry.external.topic, so it recognizes another name than the default by the first intact records. If there are none, the
// name decides, because skipping IDs is safer than reusing them.
func isExternalRegistry(fsys vfs.FS, dir, topic string) bool {
	if topic == "_schemas" {
		return true
	}
	path := filepath.Join(dir, topic+"-0")
	files, _ := fsys.ReadDir(path) // the repair reports a log that it cannot read
	var search keySearch
	for _, info := range files {
		if strings.HasSuffix(info.Name, ".log") && !search.done() {
			search.scan(fsys, filepath.Join(path, info.Name), info.Size)
		}
	}
	return search.found || search.records == 0 && strings.Contains(strings.ToLower(topic), "schema")
}

// keySearch looks for the key of a registry's record at the start of a log.
type keySearch struct {
	found   bool
	records int
}

// done allows for some foreign records, which these registries skip.
func (k *keySearch) done() bool { return k.found || k.records >= 1000 }

func (k *keySearch) inspect(p []byte) { k.found = k.found || bytes.Contains(p, []byte(`"keytype"`)) }

// scan reads the intact batches of a segment, and the first bytes of each corrupt range.
func (k *keySearch) scan(fsys vfs.FS, path string, size int64) {
	f, err := fsys.Open(path)
	if err != nil {
		return
	}
	defer f.Close()
	s := segment.NewScanner(f, 0, size, segment.Checksums)
	defer s.Close()
	for s.Remaining() > 0 && !k.done() {
		pos := s.Pos
		b, err := s.Next()
		if err == nil {
			_ = record.Batch(readUpTo(f, pos, b.Size)).Walk(dumpLimit, func(r record.Record) error { // any readable key will do
				k.inspect(r.Key)
				k.records++
				return nil
			})
			continue
		}
		next, _, ok := segment.Resync(f, pos+1, size, -1)
		if !ok {
			next = size
		}
		k.inspect(readUpTo(f, pos, min(next-pos, 64<<10)))
		s.Pos = next
	}
}

// readUpTo returns n bytes at pos. Those that it cannot read are zero.
func readUpTo(f io.ReaderAt, pos, n int64) []byte {
	p := make([]byte, n)
	_, _ = f.ReadAt(p, pos)
	return p
}

// markLoss records a loss of schemas in the metadata directory, where the node looks for it. identity is that
// directory if dir is a secondary one.
func markLoss(fsys vfs.FS, dir, identity string) (err error) {
	meta, err := datadir.LoadMeta(fsys, dir)
	switch {
	case err != nil:
		return err
	case !meta.Secondary():
		return loss.Mark(fsys, dir)
	case identity == "":
		return command.Usagef("the loss of schemas must be recorded in the metadata directory of node %d, which contains %s; specify it with --metadata-dir",
			meta.NodeID, metadataDir)
	}
	lock, err := claimMetadata(fsys, identity)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, lock.Close()) }()
	owner, err := datadir.LoadMeta(fsys, identity)
	if err != nil {
		return err
	}
	if owner.DirectoryID != meta.Owner {
		return fmt.Errorf("%s is not the metadata directory that %s belongs to; check --metadata-dir", identity, dir)
	}
	return loss.Mark(fsys, identity)
}
