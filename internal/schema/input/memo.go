package input

// Memo remembers the verdicts for pairs of types, which makes a check of recursive types finite. A pair is assumed to be
// compatible while its own check is running. If the check then fails, the verdicts that may rest on it are withdrawn.
// The zero value is ready to use.
type Memo[T comparable] struct {
	// KeepAssumed withdraws no verdict, like the memo of Avro for Java.
	KeepAssumed bool

	verdicts map[[2]T]verdict
	accepted [][2]T // the compatible pairs, in the order in which their checks ended
}

type verdict uint8

const (
	unknown verdict = iota
	running
	assumed // running, and another check has relied on it
	compatible
	failedInTrial
	failed
)

// Check returns the verdict for a pair, and runs check if it is not known. A pair that has failed in a trial runs again
// outside of one, to record its conflicts.
func (m *Memo[T]) Check(c *Comparison, reader, writer T, check func() bool) bool {
	pair := [2]T{reader, writer}
	known := m.verdicts[pair]
	switch {
	case known == running || known == assumed:
		m.verdicts[pair] = assumed
		return true
	case known == compatible:
		return true
	case known == failed || known == failedInTrial && c.trials > 0:
		return false
	case m.verdicts == nil:
		m.verdicts = map[[2]T]verdict{}
	}
	m.verdicts[pair] = running
	earlier := len(m.accepted)
	if check() && known == unknown {
		m.verdicts[pair], m.accepted = compatible, append(m.accepted, pair)
		return true
	}
	if m.verdicts[pair] == assumed && !m.KeepAssumed {
		for _, doubtful := range m.accepted[earlier:] {
			delete(m.verdicts, doubtful)
		}
		m.accepted = m.accepted[:earlier]
	}
	m.verdicts[pair] = failedInTrial
	if c.trials == 0 {
		m.verdicts[pair] = failed
		if len(c.messages) == 0 { // the second run may depend on pairs that are still being checked
			c.Conflict("TYPE_MISMATCH", "cannot read a recursive type of {writer}", "")
		}
	}
	return false
}
