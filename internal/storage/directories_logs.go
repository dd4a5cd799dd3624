package storage

import (
	"cmp"
	"path/filepath"
	"slices"

	"github.com/chronik-stream/chronik/internal/storage/patch"
)

// This file has the operations of Directory for logs in any directory of a node.

// Logs returns all logs in name order. The slice is shared and must not be changed.
func (s *Directories) Logs() []*Log {
	all := s.All()
	if len(all) == 1 {
		return all[0].Logs()
	}
	var logs []*Log
	for _, d := range all {
		logs = append(logs, d.Logs()...)
	}
	slices.SortStableFunc(logs, func(a, b *Log) int { return a.id.compare(b.id) })
	return logs
}

// Log returns the log of a partition, or nil. If several directories have one, it prefers a usable log; see Copies.
func (s *Directories) Log(topic string, partition int32) (found *Log) {
	for _, d := range s.All() {
		if l := d.Log(topic, partition); l != nil && d.Err() == nil && (found == nil || found.Err() != nil && l.Err() == nil) {
			found = l
		}
	}
	return found
}

// Copies returns the logs with a partition's name. There can be several after a move, or when a disk returns.
func (s *Directories) Copies(topic string, partition int32) (logs []*Log) {
	for _, d := range s.All() {
		if l := d.Log(topic, partition); l != nil && d.Err() == nil {
			logs = append(logs, l)
		}
	}
	return logs
}

// Missing reports whether Directory.Missing of any directory has a log.
func (s *Directories) Missing(id LogID) bool {
	return slices.ContainsFunc(s.All(), func(d *Directory) bool { return slices.Contains(d.Missing(), id) })
}

// StartRound is Directory.StartRound for all directories.
func (s *Directories) StartRound() {
	for _, d := range s.All() {
		d.StartRound()
	}
}

// RunRound is Directory.RunRound if there is one directory. Otherwise it only starts the rounds, so that the caller
// does not wait for a disk that it has not written to.
func (s *Directories) RunRound() {
	if all := s.All(); len(all) == 1 {
		all[0].RunRound()
	} else {
		s.StartRound()
	}
}

// AppendReplicated is Directory.AppendReplicated for logs in any directory. flushed is called once for each
// directory that has a pending flush, possibly concurrently.
func (s *Directories) AppendReplicated(appends []Replicated, flushed func()) (waiting bool) {
	byDirectory(appends, func(a *Replicated) *Log { return a.Log }, func(d *Directory, some []Replicated) {
		waiting = d.AppendReplicated(some, flushed) || waiting
	})
	return waiting
}

// TruncateTo is Directory.TruncateTo for logs in any directory.
func (s *Directories) TruncateTo(truncations []Truncation) {
	byDirectory(truncations, func(t *Truncation) *Log { return t.Log }, (*Directory).TruncateTo)
}

// TrimBefore is Directory.TrimBefore for logs in any directory.
func (s *Directories) TrimBefore(trims []Trim) {
	byDirectory(trims, func(t *Trim) *Log { return t.Log }, (*Directory).TrimBefore)
}

// TryTrimBefore is TrimBefore with Directory.Try. A trim that fails with ErrBlocked may still take effect.
func (s *Directories) TryTrimBefore(trims []Trim) {
	byDirectory(trims, func(t *Trim) *Log { return t.Log }, func(d *Directory, some []Trim) {
		results := slices.Clone(some) // an abandoned call still writes to it
		err := d.Try(func() error {
			d.TrimBefore(results)
			return nil
		})
		if err == nil {
			copy(some, results)
			return
		}
		for i := range some {
			some[i].Err = err
		}
	})
}

// byDirectory calls do with the items of each directory, and copies the results that it stores in them back.
func byDirectory[T any](items []T, logOf func(*T) *Log, do func(*Directory, []T)) {
	dirs := make([]*Directory, 0, 16)
	for i := range items {
		if d := logOf(&items[i]).dir; !slices.Contains(dirs, d) {
			dirs = append(dirs, d)
		}
	}
	if len(dirs) == 1 {
		do(dirs[0], items)
		return
	}
	for _, d := range dirs {
		var some []T
		var places []int
		for i := range items {
			if logOf(&items[i]).dir == d {
				some, places = append(some, items[i]), append(places, i)
			}
		}
		do(d, some)
		for i, place := range places {
			items[place] = some[i]
		}
	}
}

// Strays is Directory.Strays for all directories.
func (s *Directories) Strays() (strays []StrayLog) {
	for _, d := range s.All() {
		strays = append(strays, d.Strays()...)
	}
	return strays
}

// ReadStray is Directory.ReadStray for a stray log of any directory. It returns ErrClosed if that is offline.
func (s *Directories) ReadStray(stray StrayLog, from, to int64) (patch.Copy, error) {
	for _, d := range s.All() {
		if filepath.Clean(d.path) == filepath.Dir(stray.Path) {
			return d.ReadStray(stray, from, to)
		}
	}
	return patch.Copy{}, ErrClosed
}

// ReadCopy is Directory.ReadCopy for all directories, starting with the one that has the log. If a directory cannot
// be read and no other one has the records, it returns the error.
func (s *Directories) ReadCopy(id LogID, from, to int64) (patch.Copy, error) {
	dirs := slices.Clone(s.All())
	if l := s.Log(id.Topic, id.Partition); l != nil {
		dirs = slices.Insert(slices.DeleteFunc(dirs, func(d *Directory) bool { return d == l.dir }), 0, l.dir)
	}
	var missing patch.Copy
	var failed error
	for i, d := range dirs {
		c, err := d.ReadCopy(id, from, to)
		switch {
		case err != nil:
			failed = cmp.Or(failed, err)
		case !c.Missing:
			return c, nil
		case i == 0:
			missing = c
		default:
			missing.Next = min(missing.Next, c.Next)
		}
	}
	if failed != nil {
		return patch.Copy{}, failed
	}
	return missing, nil
}
