package kafkadata

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
)

const linkProbeName = "kafka-import.link.tmp"

// Import converts the directories, unless a finding is blocking. The caller has held Lock since before Check. After an
// error or a crash, another Check and Import resume the work.
//
// The result is a cleanly closed data directory that belongs to no cluster yet.
func (p *Plan) Import(ctx context.Context) error {
	if p.Findings.Err() == nil && !p.linksWork() {
		p.options.Logger.Warn("cannot create hard links; the import must copy Kafka's segments", "directory", p.options.Data)
		if err := p.requireSpace(false); err != nil {
			return err
		}
	}
	if err := p.Findings.Err(); err != nil {
		return err
	}
	j, err := p.begin()
	if err == nil && j.phase == datadir.Moving {
		err = j.moveOriginals()
	}
	if err == nil {
		err = p.convert(ctx, j)
	}
	if errors.Is(err, fs.ErrPermission) {
		err = fmt.Errorf("%w; %s", err, ownerRemedy(p.options.Data))
	}
	if err != nil {
		return fmt.Errorf("import %s: %w; start the node again to resume, or run 'chronik-server kafka undo'", p.options.Data, err)
	}
	return nil
}

func (p *Plan) linksWork() bool {
	probe := filepath.Join(p.options.Data, linkProbeName)
	defer func() { _ = p.fs.Remove(probe) }()
	err := p.fs.Link(filepath.Join(p.options.Data, lockName), probe)
	return err == nil || errors.Is(err, fs.ErrExist)
}

// begin writes the journal.
func (p *Plan) begin() (j *journal, err error) {
	j = &journal{
		Origin: p.Origin, Identities: p.identities, Logs: map[string]logEnd{},
		fs: p.fs, dir: p.options.Data, phase: cmp.Or(p.phase, datadir.Moving),
	}
	for _, l := range p.logs {
		j.Logs[l.ID.String()] = logEnd{TopicID: kraft.UUID(l.ID.TopicID).String(), Start: &l.Start, Offset: l.End, Epoch: l.lastEpoch()}
	}
	if len(p.options.all()) > 1 {
		j.MetadataDir, err = filepath.Abs(p.options.Metadata)
	}
	if err == nil && p.phase == datadir.NoImport {
		err = removeJournal(p.fs, j.dir)
	}
	if err != nil {
		return nil, err
	}
	return j, j.save()
}

// moveOriginals first locks Kafka out of all directories, because it would recreate the missing logs as empty ones.
func (j *journal) moveOriginals() error {
	meta := &datadir.Meta{NodeID: j.Origin.NodeID, Guarded: true}
	rand.Read(meta.DirectoryID[:]) // an import after an undo must not regain the votes and ISRs of the first
	for _, dir := range j.dirs().all() {
		if err := datadir.SaveMeta(j.fs, dir, meta); err != nil {
			return err
		}
	}
	for i, dir := range j.dirs().all() {
		if err := j.fs.MkdirAll(originals(dir)); err != nil {
			return err
		}
		if err := j.fs.SyncDir(dir); err != nil {
			return err
		}
		entries, err := brokerEntries(j.fs, dir)
		if err != nil {
			return err
		}
		if err := vfs.ReplaceFile(j.fs, filepath.Join(originals(dir), metaName), j.Identities[i]); err != nil {
			return err
		}
		if err := moveAll(j.fs, dir, originals(dir), entries); err != nil {
			return err
		}
	}
	return j.enter(datadir.Converting)
}

func moveAll(fsys vfs.FS, from, to string, entries []vfs.FileInfo) error {
	for _, e := range entries {
		if err := fsys.Rename(filepath.Join(from, e.Name), filepath.Join(to, e.Name)); err != nil {
			return err
		}
	}
	return cmp.Or(fsys.SyncDir(to), fsys.SyncDir(from))
}

// discard removes Chronik's files from the data directory. All of Kafka's must be in kafka.original.
func (j *journal) discard() error {
	entries, err := brokerEntries(j.fs, j.dir)
	if err != nil {
		return err
	}
	var names []string
	for _, e := range entries {
		names = append(names, e.Name)
	}
	return removeAll(j.fs, j.dir, names...)
}

func (p *Plan) convert(ctx context.Context, j *journal) error {
	if err := j.discard(); err != nil {
		return err
	}
	volume, noVolume := p.fs.Volume(j.dir) // one sync instead of several for each log
	if noVolume == nil {
		defer volume.Close()
	}
	logs := make([]*storage.ImportedLog, len(p.logs))
	err := p.parallel(ctx, "importing Kafka's logs", len(logs), func(i int) error {
		l, name := p.logs[i], p.logs[i].ID.String()
		l.dir, logs[i] = filepath.Join(originals(j.dir), name), &l.ImportedLog
		if err := l.write(ctx, filepath.Join(j.dir, name)); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		if noVolume != nil {
			return syncLog(p.fs, filepath.Join(j.dir, name))
		}
		return nil
	})
	if err == nil && noVolume == nil {
		err = volume.Sync()
	}
	if err != nil {
		return err
	}
	if err := storage.WriteImported(p.fs, j.dir, logs); err != nil {
		return err
	}
	if err := datadir.WriteCleanShutdown(p.fs, j.dir, -1); err != nil {
		return err
	}
	return j.enter(datadir.Imported)
}
