package mirror

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/mirrors/losses"
)

func (r *reversal) table(t *command.Table) {
	already, not := "already reversed", "is not reversed"
	if r.undo {
		already, not = "already a copy", "does not become a copy"
	}
	if len(r.Topics) > 0 {
		t.Line("mirror %s of cluster %s", r.Name, r.SourceClusterID)
		settingsLines(t, r.Settings)
		t.Head("PARTITION", "CUT AT", "END", "DISCARDED", "LOST RECORDS", "NOTE")
	}
	for _, l := range r.Partitions {
		t.Row(l.name(), l.Cut, l.End, l.Offsets, l.lostText(), l.note())
	}
	for _, l := range r.Partitions {
		l.explain(t)
	}
	if len(r.AlreadyReversed) > 0 {
		t.Line("%s: %s", already, client.Some(r.AlreadyReversed))
	}
	for _, name := range slices.Sorted(maps.Keys(r.Skipped)) {
		t.Line("topic %s %s: %s", name, not, r.Skipped[name])
	}
	r.skippedTable(t)
	for _, name := range r.LocalOnly {
		t.Line("topic %s exists only here, and is unchanged: it was created too late to be copied, or the other cluster has excluded or deleted it", name)
	}
	if len(r.Unselected) > 0 {
		t.Line("the patterns omit these topics of the other cluster, so applications do not find their records here: %s; "+
			"to copy them, change the patterns with 'chronik-server mirror alter %s' after --accept", strings.Join(r.Unselected, ", "), r.Name)
	}
	for _, line := range slices.Concat(r.ConfigChanges, r.Deletions, streamsState(r.shortened()), externalSchemas(r.shortened())) {
		t.Line("%s", line)
	}
	for _, line := range r.SchemaChanges {
		t.Line("schemas: %s", line)
	}
	r.groupLines(t)
	if len(r.ActiveGroups) > 0 {
		t.Line("%s", activeText(r.ActiveGroups))
	}
	for _, l := range slices.Concat(r.Partitions, r.SkippedPartitions) {
		for _, f := range l.Files {
			t.Line("saved %s to %s", client.Plural(f.Records, "record"), f.Path)
		}
	}
	r.summary(t)
}

// explain adds the effects that the row of a partition does not show.
func (l loss) explain(t *command.Table) {
	for _, line := range slices.Concat(l.lossLines(), l.revivalLines()) {
		t.Line("%s: %s", l.name(), line)
	}
	if l.Gone > 0 && !l.unrelated {
		t.Line("%s: offsets %d to %d are lost and cannot be saved, because this cluster has already deleted them", l.name(), l.Cut, l.Start-1)
	}
	if l.Missing > 0 {
		t.Line("%s: only the other cluster keeps offsets %d to %d, because this one has deleted them", l.name(), l.SourceStart, l.Start-1)
	}
}

// shortened returns the topics that have had records after their cuts.
func (r *reversal) shortened() (topics []string) {
	for _, l := range slices.Concat(r.Partitions, r.SkippedPartitions) {
		if l.End > l.Cut {
			topics = append(topics, l.Topic)
		}
	}
	return slices.Compact(topics)
}

// losesRecords reports whether any result of an application may be discarded, now or with a skipped topic.
func (r *reversal) losesRecords() bool {
	return len(r.LocalOnly) > 0 || slices.ContainsFunc(slices.Concat(r.Partitions, r.SkippedPartitions), func(l loss) bool {
		return l.End > l.Cut || len(l.lossLines()) > 0
	})
}

// kept omits the groups that keep some offsets despite --revert-groups.
func (r *reversal) kept() []string {
	return slices.DeleteFunc(slices.Clone(r.KeptGroups), func(group string) bool { return slices.Contains(r.revertGroups, group) })
}

func (r *reversal) groupLines(t *command.Table) {
	for _, group := range r.RevertedGroups {
		which := "the offsets"
		if slices.Contains(r.KeptGroups, group) {
			which = "some offsets"
		}
		t.Line("group %s loses %s that it has committed here", group, which)
	}
	kept := r.kept()
	for _, group := range kept {
		t.Line("group %s keeps its progress up to any cut", group)
	}
	if len(kept) > 0 {
		t.Line("such a group does not repeat the work whose results are discarded; if only a drill has used it here, " +
			"run 'chronik-server group delete' here once the mirror copies offsets again")
	}
	if len(r.LeftoverGroups) > 0 && r.losesRecords() {
		t.Line("these groups keep offsets that the mirror cannot replace, and do not repeat the work whose results are discarded: %s; "+
			"if they have written such records, replay the saved ones, or run 'chronik-server group reset' here before you start them", strings.Join(r.LeftoverGroups, ", "))
	}
	if !r.undo && len(r.SkippedPartitions) > 0 && len(r.Topics) > 0 && r.losesRecords() {
		t.Line("if you keep a skipped topic, all groups keep their offsets in it, and do not repeat the work whose results are discarded")
	}
	if r.undo && len(r.Topics) == 0 && len(r.SkippedPartitions) > 0 {
		t.Line("no group is reverted, because no topic is undone; after the resync, run 'chronik-server group delete' here for the drill's groups, " +
			"which 'mirror describe' notes as skipped")
	}
	if (r.undo || r.LeftoverGroups == nil) && len(r.SkippedPartitions) > 0 {
		t.Line("deleting a skipped topic also deletes its offsets; check the groups that run here with 'chronik-server group describe' first; %s", resetAdvice)
	}
	if len(r.UnselectedGroups) > 0 {
		t.Line("the patterns omit these groups of the other cluster, so they can skip or repeat records here: %s; "+
			"to copy their offsets, change the patterns with 'chronik-server mirror alter %s' after --accept", strings.Join(r.UnselectedGroups, ", "), r.Name)
	}
	for _, group := range r.UndecidedGroups {
		t.Line("group %s may not belong to the drill", group)
	}
	if len(r.UndecidedGroups) > 0 {
		t.Line("%s", undecidedAdvice)
	}
}

// resetAdvice has a limit, because other records replace those after the cut.
const resetAdvice = "after the copy, run 'chronik-server group reset' with --to-earliest, or with their former offsets " +
	"but at most the partition's FROM; otherwise they can skip records"

const undecidedAdvice = "name each such group: in --keep-groups if its application runs in this cluster, " +
	"or in --revert-groups if only drills have used it here"

func activeText(groups []string) string {
	return fmt.Sprintf("these groups still consume the topics here, and would skip records of the source: %s; "+
		"stop their members, or wait until the sessions and transactions of killed ones expire; 'chronik-server txn abort' ends a transaction", client.Some(groups))
}

func (r *reversal) skippedTable(t *command.Table) {
	if len(r.SkippedPartitions) > 0 {
		t.Line("If you delete the skipped topics to copy them, they lose or regain these records. Use --save first.")
		t.Head("PARTITION", "FROM", "END", "OFFSETS", "RECORDS")
	}
	for _, l := range r.SkippedPartitions {
		t.Row(l.name(), l.firstAffected(), l.End, l.Offsets, l.lostText())
	}
	for _, l := range r.SkippedPartitions {
		l.explain(t)
	}
	for _, topic := range slices.Sorted(maps.Keys(r.SkippedChanges)) {
		for _, change := range r.SkippedChanges[topic] {
			t.Line("topic %s, if you delete it: %s", topic, change)
		}
	}
}

func (r *reversal) summary(t *command.Table) {
	var offsets, lost, deleted, gone, keys int64
	atLeast := ""
	for _, l := range r.Partitions {
		offsets += l.Offsets
		deleted += l.Deleted
		gone += l.Gone
		if l.Keys != nil {
			keys += l.Keys.Removed
		}
		if l.Records == nil || l.Unreplicated > 0 {
			atLeast = "at least "
		}
		if l.Records != nil {
			lost += l.Records.Lost + l.Removed
		}
	}
	topics := client.Plural(len(r.Topics), "topic")
	did, does := "reversed "+topics, "reverses "+topics
	if r.undo {
		did, does = "undid the cutover of "+topics, "undoes the cutover of "+topics
	}
	records := atLeast + client.Plural(lost, "committed record")
	if deleted > 0 {
		records += fmt.Sprintf(" and the %s that the other cluster has deleted", client.Plural(deleted, "offset"))
	}
	if keys > 0 {
		records += fmt.Sprintf(" and the latest value of %s", client.Plural(keys, "key"))
	}
	if gone > 0 {
		t.Line("The totals omit %s that the other cluster never had, and that this one has already deleted.", client.Plural(gone, "offset"))
	}
	switch offsets := client.Plural(offsets, "offset"); {
	case r.RevertsSchemas && r.Accepted:
		t.Line("the subjects of mirror %s follow the source again", r.Name)
	case r.RevertsSchemas:
		t.Line("Nothing was changed. With --accept, the subjects follow the source again, and lose their changes since the cutover.")
	case r.Accepted:
		t.Line("%s, discarding %s and losing %s", did, offsets, records)
	case len(r.Topics) > 0:
		t.Line("Nothing was changed. With --accept, this %s, discards %s and loses %s for good.", does, offsets, records)
	case r.undo && len(r.Skipped) == 0 && len(r.AlreadyReversed) == 0:
		t.Line("mirror %s has no topic that was failed over; to undo a promotion, name its topics", r.Name)
	}
}

// firstAffected returns the lowest offset from which consumers read other records afterward.
func (l loss) firstAffected() int64 {
	if l.Records != nil && len(l.Records.Transactions) > 0 {
		return min(l.Cut, l.Records.Transactions[0].FirstOffset)
	}
	return l.Cut
}

func (l loss) lostText() string {
	if l.Records == nil {
		return "unknown"
	}
	return fmt.Sprint(l.Records.Lost + l.Removed)
}

func (l loss) note() string {
	switch {
	case l.Recopied:
		return "compacted, so it is copied from the start"
	case l.FormerlyCompacted:
		return "formerly compacted, so it is copied from the start"
	case l.Expired:
		return "the other cluster has deleted the next records, so the copy continues at its log start"
	}
	return "-"
}

// lossLines describes the losses that the offsets after the cut do not reveal.
func (l loss) lossLines() (lines []string) {
	if l.Deleted > 0 {
		lines = append(lines, fmt.Sprintf("offsets %d to %d are lost too, because the other cluster has deleted them", l.Start, l.Start+l.Deleted-1))
	}
	if l.Unreplicated > 0 {
		lines = append(lines, fmt.Sprintf("offsets %d to %d are lost too, and are neither counted nor saved until enough replicas have them",
			l.End, l.End+l.Unreplicated-1))
	}
	if l.Records == nil {
		return lines
	}
	if l.Keys != nil && l.Keys.Removed > 0 {
		lines = append(lines, fmt.Sprintf("also loses the latest value of %s, which the other cluster has deleted or lost",
			client.Plural(l.Keys.Removed, "key")))
	}
	if l.Removed > 0 {
		cause := "lost"
		if l.FormerlyCompacted || l.skipped {
			cause = "lost or compacted"
		}
		lines = append(lines, fmt.Sprintf("the loss includes %s below the cut, which the other cluster has %s", client.Plural(l.Removed, "record"), cause))
	}
	for _, txn := range l.Records.Transactions {
		if txn.Here.MayBeCommitted() && txn.There != losses.Committed && txn.Records > 0 {
			lines = append(lines, fmt.Sprintf("the loss includes %s below the cut: %s", client.Plural(txn.Records, "record"), transactionText(txn)))
		}
	}
	if n := l.Records.Unknown; n > 0 {
		lines = append(lines, fmt.Sprintf("the loss includes %s of transactions that may have lost their markers, as in repair-log, or that you may not describe; "+
			"check their outcome before you replay them", client.Plural(n, "record")))
	}
	if n := l.Records.Uncommitted; n > 0 {
		lines = append(lines, fmt.Sprintf("open transactions have %s after the cut, which are neither counted nor saved", client.Plural(n, "record")))
	}
	return lines
}

// revivalLines describes what consumers can read only after the reversal.
func (l loss) revivalLines() (lines []string) {
	if l.Returning > 0 {
		lines = append(lines, fmt.Sprintf("revives %s that this cluster has deleted or lost", client.Plural(l.Returning, "offset")))
	}
	if l.Records == nil {
		return lines
	}
	if n := l.Records.Tombstones; n > 0 && l.Recopied {
		lines = append(lines, fmt.Sprintf("revives deleted keys, because the loss includes %s", client.Plural(n, "tombstone")))
	}
	if l.Keys != nil && l.Keys.Revived > 0 {
		lines = append(lines, fmt.Sprintf("revives the value of %s, which this cluster has deleted or lost", client.Plural(l.Keys.Revived, "key")))
	}
	for _, txn := range l.Records.Transactions {
		records := client.Plural(txn.Records, "record")
		if txn.Records == 0 {
			records = "records that this cluster has compacted"
		}
		switch {
		case txn.Here == losses.Committed:
		case txn.There == losses.Committed:
			lines = append(lines, fmt.Sprintf("revives %s: %s", records, transactionText(txn)))
		case txn.Here == losses.Unknown:
		case txn.There == losses.Open:
			lines = append(lines, fmt.Sprintf("may revive %s: %s", records, transactionText(txn)))
		case txn.Records > 0:
			lines = append(lines, fmt.Sprintf("aborts %s: %s", records, transactionText(txn)))
		}
	}
	return lines
}

func transactionText(txn *losses.Transaction) string {
	return fmt.Sprintf("the transaction of producer %d from offset %d is %s here, but %s in the other cluster", txn.ProducerID, txn.FirstOffset, txn.Here, txn.There)
}
