package kafkadata

import (
	"context"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
)

// logCopy is one of Kafka's directories with the records of a partition. A move between log directories has two.
type logCopy struct {
	home     *dirPlan
	original string // its name
	future   bool   // it is the destination of a move
}

// findCopies returns the copies by the name of their log, and the names of the deleted and stray logs.
func (p *Plan) findCopies() (copies map[string][]logCopy, retired []string) {
	copies = map[string][]logCopy{}
	for _, d := range p.dirs {
		if d == p.dirs[0] && p.options.MetadataOnly { // Kafka loads no logs from it
			continue
		}
		for _, name := range slices.Sorted(maps.Keys(d.paths)) {
			if future := futureLog.FindStringSubmatch(name); future != nil {
				copies[future[1]] = append(copies[future[1]], logCopy{d, name, true})
			} else if retiredLog.MatchString(name) {
				retired = append(retired, name)
			} else if _, _, ok := datadir.ParseLogName(name); ok && name != metadataLogName && name != raftLogName {
				copies[name] = append(copies[name], logCopy{d, name, false})
			}
		}
	}
	return copies, retired
}

// checkedCopy is a copy that belongs to the current topic, with the findings that apply if it is imported.
type checkedCopy struct {
	*logPlan
	findings Findings
}

// chooseCopy plans the conversion of the copy that becomes the partition's log. It returns nil if there is none.
func (p *Plan) chooseCopy(ctx context.Context, name string, copies []logCopy, f *Findings) (*logPlan, error) {
	topic, index, _ := datadir.ParseLogName(name)
	partition := p.image().Topics[p.image().TopicIDs[topic]].Partitions[index]
	assigned := p.assigned(partition)
	var current []checkedCopy
	var promoted checkedCopy
	for _, c := range copies {
		if c.future && !c.home.is(assigned) { // Kafka reports the new directory once the future log has caught up
			continue
		}
		x, err := p.checkCopy(ctx, name, c, len(copies) == 1)
		switch {
		case err != nil:
			return nil, err
		case x.logPlan == nil:
			*f = append(*f, x.findings...)
		case c.future:
			promoted = x
		default:
			current = append(current, x)
		}
	}
	chosen := p.chooseCurrent(name, current, partition, f)
	if promoted.logPlan != nil && promoted.replaces(chosen) {
		f.note(Translated, name, "its move to %s is completed, as at a start of Kafka", promoted.home.path)
		promoted.unconfirmed = chosen.logPlan == nil
		chosen = promoted
	}
	*f = append(*f, chosen.findings...)
	for _, c := range copies {
		if c.future && (chosen.logPlan == nil || c != chosen.logCopy) {
			p.dropFuture(c, chosen.logPlan, f)
		}
	}
	return chosen.logPlan, nil
}

// checkCopy reports a blocking finding only if two attempts agree on it. A log can look corrupt while a running Kafka compacts,
// truncates, moves or deletes it, and the remedies for corruption discard records.
func (p *Plan) checkCopy(ctx context.Context, name string, c logCopy, sole bool) (checkedCopy, error) {
	var previous Findings
	return retryMissing(func() (x checkedCopy, err error) {
		x.logPlan, err = p.checkLog(ctx, name, c, sole, &x.findings)
		if err == nil && x.findings.Err() != nil && !slices.Equal(x.findings, previous) {
			previous, err = x.findings, changedError(name)
		}
		return x, err
	})
}

func changedError(log string) error {
	return fmt.Errorf("%s: Kafka replaced a segment during the check; repeat the check: %w", log, fs.ErrNotExist)
}

// chooseCurrent lets the metadata decide between duplicates. They remain if a disk fails at the end of a move, or if
// Kafka has run without a disk. It then recreates the logs empty, so the operator must decide about an unreplicated one.
func (p *Plan) chooseCurrent(name string, copies []checkedCopy, partition kraft.Partition, f *Findings) checkedCopy {
	switch len(copies) {
	case 0:
		return checkedCopy{}
	case 1:
		return copies[0]
	}
	var paths []string
	for _, c := range copies {
		paths = append(paths, fmt.Sprintf("%s (end offset %d)", c.home.path, c.End))
	}
	i := slices.IndexFunc(copies, func(c checkedCopy) bool { return c.home.is(p.assigned(partition)) })
	if i < 0 {
		f.block(name, "it is in "+strings.Join(paths, " and ")+", and Kafka's metadata names none of them", "move the outdated copy out of its directory")
		return copies[0]
	}
	online := p.image().Brokers[p.NodeID].LogDirs
	differs := func(c checkedCopy) bool { return c.End > copies[i].End || !slices.Contains(online, c.home.id) }
	if len(partition.Replicas) == 1 && slices.ContainsFunc(copies, differs) { // a running Kafka briefly has both copies of a move
		f.block(name, "it is in "+strings.Join(paths, " and ")+", and has no other replica; Kafka last used "+copies[i].home.path+
			", but each copy may have records that the other lacks", "move the copy that you do not want out of its directory")
		return copies[i]
	}
	named := paths[i]
	f.note(Dropped, name, "the copy in %s, because Kafka's metadata names %s", strings.Join(slices.Delete(paths, i, i+1), " and "), named)
	return copies[i]
}

// replaces reports whether a future log that the metadata names takes the place of the current one. Kafka replaces it
// without a comparison, and so loses what the current log has accepted or deleted since the future log caught up.
func (c checkedCopy) replaces(current checkedCopy) bool {
	if current.logPlan == nil || current.findings.Err() != nil {
		return true
	}
	return c.findings.Err() == nil && c.End >= current.End && c.Start >= current.Start
}

// dropFuture skips a future log. If it belongs to l, which may be nil, Chronik repeats the move.
func (p *Plan) dropFuture(c logCopy, l *logPlan, f *Findings) {
	content, _ := readText(p.fs, filepath.Join(c.home.paths[c.original], "partition.metadata")) // an unreadable copy is dropped
	if id, err := storage.ParseTopicID(content); err != nil || l == nil || id != l.ID.TopicID || c.home == l.home {
		f.note(Dropped, p.subject(c.home, c.original), "the log belongs to an abandoned move")
		return
	}
	l.moveTo = c.home
	f.note(Translated, l.ID.String(), "its move to %s restarts after the import", c.home.path)
}
