package txn

import (
	"iter"
	"maps"
	"slices"
	"time"
)

// The partitions of an imported cluster may disagree with Kafka's transaction log in two ways:
//
//   - A completed transaction may lack markers. Kafka 4.4 treats a partition without a leader as deleted
//     (KRaftMetadataCache.getPartitionLeaderEndpoint), which is common during a shutdown. So the machine resends the
//     last marker of each partition before the producer may write there again.
//   - An ongoing transaction may lack records, because Kafka does not flush. So its commit is checked.
//
// After an unclean election, a partition's open records may also be those of an earlier transaction. In version 1
// they have the same epoch, so the leader needs the time of the last abort to decide whether a commit may cover them.

// resendWindow is how long before Kafka's last record a transaction may have ended for its markers to be resent.
const resendWindow = time.Hour

// Completed describes a transaction that Kafka has completed.
type Completed struct {
	StartMillis, EndMillis int64
	// HistoryMillis is the time of the transactional id's first remaining record.
	HistoryMillis int64
	// AbortedMillis is when Kafka decided a partition's last abort with the same epoch, including this transaction.
	AbortedMillis map[Partition]int64
}

// UncheckedError asks the caller to check that partitions have records of the transaction, and to repeat End with the
// result. Clients never see it.
type UncheckedError struct {
	Partitions Partitions
	// Previous has each partition's previous transaction, if that had the same epoch.
	Previous map[Partition]Completed
}

func (UncheckedError) Error() string { return "the records of an imported transaction must be checked" }

// ongoingImport is a transaction that was open at the import.
type ongoingImport struct {
	startMillis int64
	unchecked   UncheckedError
}

// history is what Kafka's log shows of a transactional id.
type history struct {
	startMillis int64
	// previous has the transactions of the same epoch that the open one follows.
	previous map[Partition]Completed
	// superseded has each partition's last commit of version 1 that a transaction of a later epoch has followed. That one
	// may have no records, because a producer can add a partition that has no leader.
	superseded map[Partition]*Markers
}

// imports tracks Kafka's last transactions by transactional id. The zero value has none.
type imports struct {
	ongoing map[string]ongoingImport
	// last has the latest completed transaction of each partition, while the log is loading.
	last      map[string]map[Partition]*Markers
	histories map[string]*history // while the log is loading
	endMillis int64               // of Kafka's last record
	// resending has the markers that are being written, each with its cancel function.
	resending map[string]map[*Markers]func()
}

// apply follows a change of state. before may be nil.
func (s *imports) apply(id string, before, md *Metadata, imported bool) {
	if md.State != Ongoing || md.StartMillis != s.ongoing[id].startMillis {
		delete(s.ongoing, id)
	}
	// In version 1, a marker would also end a later transaction of the same epoch.
	if !imported {
		maps.DeleteFunc(s.last[id], func(p Partition, m *Markers) bool {
			return !m.Version2 && m.Producer == md.Producer && md.Partitions.Contains(p)
		})
		return
	}
	if s.last == nil {
		s.ongoing, s.last, s.histories = map[string]ongoingImport{}, map[string]map[Partition]*Markers{}, map[string]*history{}
	}
	h := s.histories[id]
	if h == nil {
		h = &history{md.UpdateMillis, map[Partition]Completed{}, map[Partition]*Markers{}}
		s.histories[id], s.last[id] = h, map[Partition]*Markers{}
	}
	for _, p := range md.Partitions {
		if m := s.last[id][p]; m != nil && !m.Version2 && m.Producer == md.Producer {
			h.previous[p] = *m.Imported
			delete(s.last[id], p)
		}
	}
	s.endMillis = md.UpdateMillis
	switch {
	case md.State == Ongoing:
		s.ongoing[id] = ongoingImport{md.StartMillis, UncheckedError{md.Partitions, h.previous}}
	case before != nil && before.State.preparing() && !md.State.open(): // only the decision lists the partitions
		m := h.complete(id, before, md.UpdateMillis)
		for _, p := range before.Partitions {
			if old := s.last[id][p]; old != nil && old.Commit && !old.Version2 && old.Producer != m.Producer {
				h.superseded[p] = old
			}
			s.last[id][p] = m
		}
	}
}

// complete ends the open transaction, and returns its markers without their partitions.
func (h *history) complete(id string, decision *Metadata, endMillis int64) *Markers {
	commit, aborted := decision.State == PrepareCommit, map[Partition]int64{}
	for _, p := range decision.Partitions {
		if !commit {
			aborted[p] = decision.UpdateMillis
		} else if millis, ok := h.previous[p].AbortedMillis[p]; ok {
			aborted[p] = millis
		}
	}
	clear(h.previous)
	return &Markers{
		ID: id, Producer: decision.Producer, Commit: commit, Version2: decision.Version2,
		Imported: &Completed{StartMillis: decision.StartMillis, EndMillis: endMillis, HistoryMillis: h.startMillis, AbortedMillis: aborted},
	}
}

func (s *imports) forget(id string) {
	delete(s.ongoing, id)
	delete(s.last, id)
	delete(s.histories, id)
}

// resend starts the markers of the loaded transactions.
func (s *imports) resend(coordinatorEpoch int32, write func(*Markers) (cancel func())) {
	s.resending = map[string]map[*Markers]func(){}
	for id, last := range s.last {
		earlier, latest := s.recent(s.histories[id].superseded, coordinatorEpoch), s.recent(last, coordinatorEpoch)
		for _, m := range latest {
			m.Earlier = touching(slices.Values(earlier), m.Partitions)
		}
		pending := map[*Markers]func(){}
		for _, m := range slices.Concat(earlier, latest) {
			pending[m], s.resending[id] = write(m), pending
		}
		delete(s.last, id) // the copies need about as much memory
		delete(s.histories, id)
	}
	s.last, s.histories = nil, nil
}

// recent returns copies of the markers that are within resendWindow, with their partitions.
func (s *imports) recent(byPartition map[Partition]*Markers, coordinatorEpoch int32) (recent []*Markers) {
	partitions := map[*Markers]Partitions{}
	for _, p := range slices.SortedFunc(maps.Keys(byPartition), comparePartitions) {
		if m := byPartition[p]; s.endMillis-m.Imported.EndMillis <= resendWindow.Milliseconds() {
			partitions[m] = append(partitions[m], p)
		}
	}
	for m := range partitions {
		resent := *m
		resent.Partitions, resent.CoordinatorEpoch = partitions[m], coordinatorEpoch
		recent = append(recent, &resent)
	}
	return recent
}

func (s *imports) written(m *Markers) {
	pending := s.resending[m.ID]
	if cancel := pending[m]; cancel != nil {
		cancel()
	}
	if delete(pending, m); len(pending) == 0 {
		delete(s.resending, m.ID)
	}
}

func (s *imports) cancel() {
	for _, pending := range s.resending {
		for _, cancel := range pending {
			cancel()
		}
	}
}

// unsent returns the markers that any of the partitions may still need.
func (s *imports) unsent(id string, partitions []Partition) []*Markers {
	if s.resending[id] == nil {
		return nil
	}
	return touching(maps.Keys(s.resending[id]), partitions)
}

// touching returns the markers that have any of the partitions.
func touching(markers iter.Seq[*Markers], partitions []Partition) (found []*Markers) {
	for m := range markers {
		if slices.ContainsFunc(partitions, m.Partitions.Contains) {
			found = append(found, m)
		}
	}
	return found
}

// check returns an error if a request that is valid in the state md may not take effect.
func (s *imports) check(r Request, md *Metadata) error {
	switch r := r.(type) {
	case Add:
		if len(s.unsent(r.ID, r.Partitions)) > 0 {
			return ErrConcurrent
		}
	case End:
		if imported, ok := s.ongoing[r.ID]; ok && r.Commit && md.State == Ongoing {
			if !r.Checked {
				return imported.unchecked
			}
			return r.CheckErr
		}
	}
	return nil
}
