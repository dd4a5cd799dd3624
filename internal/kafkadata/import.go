package kafkadata

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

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
	for _, d := range p.dirs {
		if p.Findings.Err() == nil && !p.linksWork(d.path) {
			p.options.Logger.Warn("cannot create hard links; the import must copy Kafka's segments", "directory", d.path)
			if err := p.requireSpace(d, false); err != nil {
				return err
			}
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
		err = fmt.Errorf("%w; %s", err, ownerRemedy(strings.Join(p.options.All(), " ")))
	}
	if err != nil {
		return fmt.Errorf("import %s: %w; start the node again to resume, or run 'chronik-server kafka undo'", p.options.Data, err)
	}
	return nil
}

func (p *Plan) linksWork(dir string) bool {
	probe := filepath.Join(dir, linkProbeName)
	defer func() { _ = p.fs.Remove(probe) }()
	err := p.fs.Link(filepath.Join(dir, lockName), probe)
	return err == nil || errors.Is(err, fs.ErrExist)
}

// begin writes the journal.
func (p *Plan) begin() (j *journal, err error) {
	j = &journal{
		Origin: p.Origin, DataDir: datadir.Absolute(p.options.Data), Identities: p.identities, Others: p.others, Logs: map[string]logEnd{},
		fs: p.fs, dir: p.options.Data, phase: cmp.Or(p.phase, datadir.Moving),
	}
	for _, l := range p.logs {
		end := logEnd{TopicID: kraft.UUID(l.ID.TopicID).String(), Start: &l.Start, Offset: l.End, Epoch: l.lastEpoch(), Dir: slices.Index(p.dirs, l.home)}
		if l.future {
			end.Future = l.original
		}
		j.Logs[l.ID.String()] = end
	}
	for _, path := range p.options.Others[len(j.Others):] {
		other := otherDir{Path: datadir.Absolute(path)}
		rand.Read(other.ID[:])
		j.Others = append(j.Others, other)
	}
	if p.options.Separate() {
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
	for _, dir := range (Dirs{Data: j.dir, Metadata: j.MetadataDir}).All() {
		if err := datadir.SaveMeta(j.fs, dir, meta); err != nil {
			return err
		}
	}
	if err := j.claimOthers(meta); err != nil {
		return err
	}
	for i, dir := range j.dirs().All() {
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

// discard removes Chronik's files from a directory. All of Kafka's must be in kafka.original.
func discard(fsys vfs.FS, dir string) error {
	entries, err := brokerEntries(fsys, dir)
	if err != nil {
		return err
	}
	var names []string
	for _, e := range entries {
		names = append(names, e.Name)
	}
	return removeAll(fsys, dir, names...)
}

// convert builds the logs of all directories concurrently, because each has its own disk.
func (p *Plan) convert(ctx context.Context, j *journal) error {
	g, ctx := errgroup.WithContext(ctx)
	for _, d := range p.dirs {
		g.Go(func() error { return p.convertDir(ctx, d) })
	}
	if err := g.Wait(); err != nil {
		return err
	}
	err := j.startExtents()
	if err != nil {
		return err
	}
	err = j.recordSizes()
	if err != nil {
		return err
	}
	return j.enter(datadir.Imported)
}

// startExtents gives the directories their first sequence number. The node does not check the age of a directory without one,
// so a copy from before its first start would always pass as current.
func (j *journal) startExtents() error {
	for _, other := range j.Others {
		for _, dir := range []string{other.Path, j.dir} {
			err := datadir.SaveExtent(j.fs, dir, other.ID, datadir.Extent{Sequence: 1})
			if err != nil {
				return err
			}
		}
	}
	return nil
}

func (p *Plan) convertDir(ctx context.Context, d *dirPlan) error {
	if err := discard(p.fs, d.path); err != nil {
		return err
	}
	volume, noVolume := p.fs.Volume(d.path) // one sync instead of several for each log
	if noVolume == nil {
		defer volume.Close()
	}
	plans := p.logsIn(d)
	logs := make([]*storage.ImportedLog, len(plans))
	err := p.parallel(ctx, "importing Kafka's logs", len(logs), func(i int) error {
		l, name := plans[i], plans[i].ID.String()
		l.dir, logs[i] = filepath.Join(originals(d.path), l.original), &l.ImportedLog
		if err := l.write(ctx, filepath.Join(d.path, name)); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		if noVolume != nil {
			return syncLog(p.fs, filepath.Join(d.path, name))
		}
		return nil
	})
	for _, l := range p.logs {
		if err == nil && l.moveTo == d { // an empty staging directory requests the move
			err = p.fs.Mkdir(filepath.Join(d.path, l.ID.MoveName()))
		}
	}
	if err == nil && noVolume == nil {
		err = volume.Sync()
	}
	if err != nil {
		return err
	}
	if err := storage.WriteImported(p.fs, d.path, logs); err != nil {
		return err
	}
	return datadir.WriteCleanShutdown(p.fs, d.path, -1)
}
