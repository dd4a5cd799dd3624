package schemalog

// Redpanda's registry has no leader. A writer puts the offset that it expects into the key, as "seq". If another record gets
// that offset, all readers ignore the write, and the writer repeats it.
//
// A copy of the topic, as by MirrorMaker, can have other offsets. It usually has lower ones, because it closes the gaps that
// compaction has left, so a record below its expected offset applies unless an earlier record has won that offset.

// sequence decides which writes of Redpanda's registry have taken effect.
type sequence struct {
	next int64 // above the seq of the last write that took effect
	// doubtful counts the ignored writes for which the topic shows no winner, and recent counts those since the last write that
	// took effect.
	doubtful, recent int
	copied           bool // a write is below its expected offset
}

// admits reports whether a write has won its race. Tombstones always apply.
func (s *sequence) admits(seq, offset int64) bool {
	switch {
	case seq == s.next-1 || seq < s.next && seq != offset:
		return false
	case seq < offset:
		s.doubtful++
		s.recent++
		return false
	}
	s.next, s.recent = seq+1, 0
	s.copied = s.copied || seq > offset
	return true
}

// Misplaced returns how many writes of Redpanda's registry were skipped only because of their offsets. They have either lost a
// race, or a copy of the topic has raised their offsets. A later write at its expected offset proves the race, except in a copy.
func (l *Log) Misplaced() int {
	if l.sequence.copied {
		return l.sequence.doubtful
	}
	return l.sequence.recent
}
