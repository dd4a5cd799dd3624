package mirror

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/mirrors"
	"github.com/chronik-stream/chronik/internal/client/mirrors/losses"
	"github.com/chronik-stream/chronik/internal/platform/text"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

const (
	// maxRereads bounds the attempts to read one partition ahead of its retention.
	maxRereads = 5
	// partitionsPerTimeout is how many partitions the cluster must reverse within --timeout.
	partitionsPerTimeout = 100
	// maxResponseWait is the client library's limit.
	maxResponseWait = 15 * time.Minute
)

// reversal is the result of 'mirror reverse' and 'mirror undo'. Both truncate writable topics, and make them copies
// of another cluster's.
type reversal struct {
	Name            string            `json:"name"`
	SourceClusterID string            `json:"sourceClusterId"`
	Settings        mirrors.Settings  `json:"settings"`
	Accepted        bool              `json:"accepted"`
	Topics          []string          `json:"topics"`
	Partitions      []loss            `json:"partitions"`
	AlreadyReversed []string          `json:"alreadyReversed"`
	Skipped         map[string]string `json:"skipped"` // the reason, by topic
	// SkippedPartitions has what the deletion of the skipped topics would lose.
	SkippedPartitions []loss `json:"skippedPartitions"`
	// SkippedChanges describes what else changes if those topics are deleted and copied, by topic.
	SkippedChanges map[string][]string `json:"skippedChanges"`
	LocalOnly      []string            `json:"localOnlyTopics"`
	// Unselected has the other cluster's topics that the mirror leaves there.
	Unselected []string `json:"unselectedTopics"`
	// Deletions describes what one cluster has deleted since it was last copied, and the other still has.
	Deletions []string `json:"deletions"`
	// ConfigChanges describes the topic properties, quotas and group properties that the other cluster's replace.
	ConfigChanges []string `json:"configChanges"`
	// SchemaChanges describes the conflicts, the versions that leave their subjects or return to them, and the replaced settings.
	SchemaChanges []string `json:"schemaChanges"`
	// RevertsSchemas means that an undo without topics lets the subjects follow the source again.
	RevertsSchemas bool `json:"revertsSchemas"`
	// RevertedGroups lose the commits of a drill, and KeptGroups keep them below the cut. ActiveGroups must stop before an undo.
	RevertedGroups []string `json:"revertedGroups"`
	KeptGroups     []string `json:"keptGroups"`
	ActiveGroups   []string `json:"activeGroups"`
	// UndecidedGroups must be named in --keep-groups or --revert-groups.
	UndecidedGroups []string `json:"undecidedGroups"`
	// LeftoverGroups have offsets that the mirror of a failback cannot replace. It is nil if they are unknown.
	LeftoverGroups []string `json:"leftoverGroups"`
	// UnselectedGroups have offsets in the other cluster that the mirror does not copy. It is nil if they are unknown.
	UnselectedGroups []string `json:"unselectedGroups"`

	undo         bool
	revertGroups []string // as the operator has named them
}

// loss is the effect of a reversal on one partition.
type loss struct {
	mirrors.Discard
	Records *losses.Records `json:"records"` // nil if they were not read
	Keys    *losses.Keys    `json:"keys"`    // nil unless a compacted log was compared
	// Removed counts the records below the cut that the other cluster has lost, in a log that is not compacted.
	Removed int64       `json:"removedRecords"`
	Files   []savedFile `json:"files"`

	skipped   bool
	unrelated bool // the other cluster's topic shares no record with it
}

func (l loss) name() string { return fmt.Sprintf("%s-%d", l.Topic, l.Partition) }

// reverser has the flags and the request of a command that reverses topics.
type reverser struct {
	*connection
	undo, accept             bool
	saveDir                  string
	keepGroups, revertGroups []string
	// send plans the reversal of some topics, or of all, and starts it with accept.
	send func(ctx context.Context, to kmsg.Requestor, topics []string, accept bool) (*adminv1.ReverseMirrorResponse, error)

	commits pendingCommits        // as of the preview
	saved   []*adminv1.SavedTopic // with --save, after the last check

	output sync.Mutex // for the messages of concurrent reads
}

func (r *reverser) addFlags(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&r.accept, "accept", false, "discard the records and start to mirror")
	cmd.Flags().StringVar(&r.saveDir, "save", "", "first write the lost records to this `directory`, for 'produce --json'")
}

func (r *reverser) execute(cmd *cobra.Command, name string, topics []string) error {
	if cmd.Flags().Changed("save") && r.saveDir == "" {
		return command.Usagef("--save needs a directory")
	}
	r.Alters = true
	return r.run(cmd, true, func(ctx context.Context) error {
		if r.undo && r.accept {
			if err := r.awaitGroups(ctx, cmd, topics); err != nil {
				return err
			}
		}
		result, err := r.preview(ctx, name, topics)
		if err != nil {
			return err
		}
		if err := r.request(ctx, func(ctx context.Context) error { return r.checkReplicas(ctx, result.Topics) }); err != nil {
			return err
		}
		if r.undo {
			r.warnOfUnreverted(result)
			if err := r.checkOtherTopics(ctx, name, result.Topics); err != nil {
				return err
			}
		}
		if r.accept && len(result.Topics) > 0 {
			if err := r.apply(ctx, result); err != nil {
				return err
			}
		}
		if r.accept && result.RevertsSchemas {
			if err := r.revertSchemas(ctx, result); err != nil {
				return err
			}
		}
		if err := r.Print(command.Result{Value: result, Names: result.Topics, Table: result.table}); err != nil {
			return err
		}
		if reversed := slices.Concat(result.Topics, result.AlreadyReversed); r.accept && len(reversed) > 0 {
			ctx, cancel := r.Limit(ctx, cmd)
			defer cancel()
			if _, err := r.await(ctx, name, reversed, func(mirrors.Mirror) {}, mirrors.Truncating); err != nil {
				return err
			}
		}
		if r.undo && r.accept {
			if err := r.awaitKeptOffsets(ctx, cmd, result); err != nil {
				return err
			}
		}
		if len(result.Skipped) > 0 {
			return command.Exit(command.ExitUnhealthy)
		}
		return nil
	}, kgo.BrokerMaxReadBytes(maxResponse))
}

func (r *reverser) preview(ctx context.Context, name string, topics []string) (*reversal, error) {
	var plan *adminv1.ReverseMirrorResponse
	err := r.request(ctx, func(ctx context.Context) (err error) {
		plan, err = r.send(ctx, r.Kafka, topics, false)
		return err
	})
	if err != nil {
		return nil, err
	}
	result := &reversal{
		Name: name, SourceClusterID: cmp.Or(plan.GetSourceClusterId(), plan.GetMirror().GetSourceClusterId()),
		Settings: mirrors.SettingsOf(plan.GetMirror()), Topics: []string{}, AlreadyReversed: client.NonNil(plan.GetReversed()),
		Skipped: map[string]string{}, LocalOnly: client.NonNil(plan.GetLocalOnly()), Deletions: mirrors.Descriptions(plan.GetDeletions()), undo: r.undo,
		SchemaChanges: mirrors.Texts(plan.GetSchemaChanges()), RevertedGroups: mirrors.Texts(plan.GetRevertedGroups()),
		KeptGroups: mirrors.Texts(plan.GetKeptGroups()), ActiveGroups: mirrors.Texts(plan.GetActiveGroups()), ConfigChanges: []string{},
		UndecidedGroups: mirrors.Texts(plan.GetUndecidedGroups()), revertGroups: r.revertGroups, RevertsSchemas: plan.GetRevertsSchemas(),
		Unselected: client.NonNil(plan.GetUnselected()),
	}
	r.Warn(result.addGroups(plan)...)
	if err := r.checkRoom(plan.GetTopics()); err != nil {
		return nil, err
	}
	r.warnOfOmissions(name, plan)
	maps.Copy(result.Skipped, plan.GetSkipped())
	progress, read := r.NewProgress(), int64(0)
	defer progress.Erase()
	clusters := &losses.Clusters{
		Kafka: r.Kafka, Mirror: name, OtherID: result.SourceClusterID, Undecided: losses.Aborted, Timeout: r.Timeout,
		Progress: func(bytes int) {
			r.output.Lock()
			defer r.output.Unlock()
			read += int64(bytes)
			progress.Update("looking for lost records: %s read", text.FormatBytes(read))
		},
	}
	if r.undo {
		clusters.Undecided = losses.Open
	}
	diverged, err := r.skipDiverged(ctx, clusters, plan)
	if err != nil {
		return nil, err
	}
	maps.Copy(result.Skipped, diverged)
	if err := r.adviseOnExistingMirror(ctx, plan, result); err != nil {
		return nil, err
	}
	for _, t := range plan.GetTopics() {
		result.Topics = append(result.Topics, t.GetName())
		for _, change := range t.GetConfigChanges() {
			result.ConfigChanges = append(result.ConfigChanges, fmt.Sprintf("topic %s: %s", t.GetName(), change))
		}
	}
	result.SkippedChanges = recreationChanges(plan.GetStranded())
	result.ConfigChanges = append(result.ConfigChanges, mirrors.Descriptions(plan.GetEntryChanges())...)
	r.commits = r.listCommits(ctx, slices.AppendSeq(slices.Clone(result.Topics), maps.Keys(topicsByName(plan.GetStranded())))...)
	refresh := func(ctx context.Context) error { return r.refreshStarts(ctx, plan, topics) }
	result.Partitions, err = r.findLosses(ctx, clusters, plan.GetTopics(), false, refresh)
	if err != nil {
		return nil, err
	}
	result.SkippedPartitions, err = r.findLosses(ctx, clusters, plan.GetStranded(), true, refresh)
	if doubt := r.commits.doubt(r.commits, slices.Concat(result.Partitions, result.SkippedPartitions)); doubt != "" {
		r.Warn(doubt)
	}
	return result, err
}

// warnOfOmissions reports what the mirror of a plan does not copy.
func (r *reverser) warnOfOmissions(name string, plan *adminv1.ReverseMirrorResponse) {
	if plan.GetSelectsOnlyCopies() {
		r.Warn(fmt.Sprintf("mirror %s copies none of the other cluster's new topics, because that cluster has no single mirror whose "+
			"patterns it could take; a mirror that reverses it inherits its patterns, and protects no new topics either; select them with --topics, or afterward with 'chronik-server mirror alter %[1]s --topics'", name))
	}
	if topics := plan.GetCutOver(); len(topics) > 0 {
		r.Warn(fmt.Sprintf("these topics stay cut over to this cluster: %s; meanwhile their ACLs, the subjects without a topic and deleted "+
			"group properties do not follow the other cluster", client.Some(topics)))
	}
	if topics := plan.GetUnprotected(); len(topics) > 0 {
		r.Warn(fmt.Sprintf("these topics accept writes in both clusters: %s; to keep this cluster's records, finish this command with --accept, "+
			"and then reverse the topics there; to discard them, name the topics in 'chronik-server mirror undo %s', which shows them",
			client.Some(topics), name))
	}
	if topics := plan.GetSuperseded(); len(topics) > 0 {
		r.Warn(fmt.Sprintf("these topics no longer count as cut over to this cluster, because the other one has taken them back or excluded them: %s; "+
			"unless other topics stay cut over, all subjects except TOPIC-key and TOPIC-value then follow that cluster and are read-only here, "+
			"and its deletions of group properties apply", client.Some(topics)))
	}
	if plan.GetOmitsAcls() {
		r.Warn(omittedEntries(name, "ACLs"))
	}
	if plan.GetOmitsQuotas() {
		r.Warn(omittedEntries(name, "quotas"))
	}
	if plan.GetMirror().GetPaused() {
		r.warnOfPause(name)
	}
}

// addGroups sets the groups that a failback leaves behind, unless the plan does not know them. It returns the warnings.
func (r *reversal) addGroups(plan *adminv1.ReverseMirrorResponse) []string {
	switch {
	case plan.GetSourceClusterId() == "":
		return []string{"the preview is incomplete, because this cluster runs release 0.4.0: it omits the ACLs, quotas and topic properties " +
			"that return or change, the groups that do not repeat discarded work, and the records of the topics that are not reversed; " +
			"upgrade this cluster before --accept to see them"}
	case len(plan.GetLeftoverGroupsError()) > 0:
		return []string{text.Printable(fmt.Sprintf("cannot compare the offsets of the groups: %s; a group that the other cluster lacks "+
			"does not repeat the work whose results are discarded", plan.GetLeftoverGroupsError()))}
	case len(plan.GetTopics())+len(plan.GetStranded()) > 0 || len(plan.GetReversed()) == 0: // a repeated command compares no groups
		r.LeftoverGroups, r.UnselectedGroups = mirrors.Texts(plan.GetLeftoverGroups()), mirrors.Texts(plan.GetUnselectedGroups())
	}
	return nil
}

func recreationChanges(skipped []*adminv1.ReverseMirrorResponse_Topic) map[string][]string {
	changes := map[string][]string{}
	for _, t := range skipped {
		list := t.GetRecreationChanges()
		if groups := mirrors.Texts(t.GetUnrestoredGroups()); len(groups) > 0 {
			list = append(list, fmt.Sprintf("these groups lose offsets that the mirror does not restore: %s; %s", strings.Join(groups, ", "), resetAdvice))
		}
		if len(list) > 0 {
			changes[t.GetName()] = list
		}
	}
	return changes
}

func omittedEntries(mirror, kind string) string {
	return fmt.Sprintf("the other cluster has copied the %[1]s from this one, but mirror %[2]s does not copy their changes back; "+
		"add --%[3]s, or run 'chronik-server mirror alter %[2]s --%[3]s' if that mirror exists", kind, mirror, strings.ToLower(kind))
}

// adviseOnExistingMirror names the steps without which the mirror would not copy a topic: it remembers the deletion of a
// topic that it has cut over, and only a reversed topic reopens it.
func (r *reverser) adviseOnExistingMirror(ctx context.Context, plan *adminv1.ReverseMirrorResponse, result *reversal) error {
	m, err := r.state(ctx, result.Name, nil)
	if errors.Is(err, kerr.ResourceNotFound) {
		return nil
	}
	if err != nil {
		return err
	}
	stranded := topicsByName(plan.GetStranded())
	for _, topic := range slices.Concat(inStates(m, mirrors.Promoted, mirrors.FailedOver), topicNames(m.FormerTopics)) {
		if stranded[topic] != nil && !r.undo && !slices.Contains(plan.GetSuperseded(), topic) { // the reasons of an undo have that step
			result.Skipped[topic] += fmt.Sprintf("; after its deletion, run 'chronik-server mirror resync %s %s --accept' if it has no new copy", m.Name, topic)
		}
	}
	if len(plan.GetTopics()) == 0 && closedWithoutCutover(m) {
		r.Warn(fmt.Sprintf("mirror %s stays closed, and copies no new topics; to reopen it, run 'chronik-server mirror resume %[1]s'", m.Name))
	}
	return nil
}

// skipDiverged removes the topics that differ below the cut from a plan, and returns the reasons.
func (r *reverser) skipDiverged(ctx context.Context, clusters *losses.Clusters, plan *adminv1.ReverseMirrorResponse) (map[string]string, error) {
	discards, err := r.discards(ctx, plan.GetTopics())
	if err != nil {
		return nil, err
	}
	discards = omitMatching(ctx, clusters, plan.GetTopics(), discards)
	reasons, err := findDiverged(ctx, plan.GetTopics(), discards, clusters.Partition, r.Explain)
	strand(plan, reasons)
	return reasons, err
}

func (r *reverser) discards(ctx context.Context, topics []*adminv1.ReverseMirrorResponse_Topic) (discards []mirrors.Discard, err error) {
	err = r.request(ctx, func(ctx context.Context) (err error) {
		discards, err = mirrors.Discards(ctx, r.Admin, topics)
		return err
	})
	if kerr.IsRetriable(err) {
		r.Notef("chronik-server: a partition does not report its offsets, and nothing was changed; start all replicas, " +
			"check 'chronik-server cluster status', and repeat the command")
	}
	return discards, err
}

// refreshStarts updates the other cluster's log start offsets in the plan of a request for some topics.
func (r *reverser) refreshStarts(ctx context.Context, plan *adminv1.ReverseMirrorResponse, requested []string) error {
	current, err := r.send(ctx, r.Kafka, requested, false)
	if err != nil {
		return err
	}
	byName := topicsByName(slices.Concat(current.GetTopics(), current.GetStranded()))
	for _, t := range slices.Concat(plan.GetTopics(), plan.GetStranded()) {
		if now := byName[t.GetName()]; now != nil && bytes.Equal(now.GetSourceTopicId(), t.GetSourceTopicId()) {
			t.SourceStarts = now.GetSourceStarts()
		}
	}
	return nil
}

// findLosses reads the affected records of topics, and saves them with --save. Retention runs in both clusters meanwhile,
// so it calls refresh when it meets deleted records, and continues with the current offsets.
func (r *reverser) findLosses(ctx context.Context, clusters *losses.Clusters, topics []*adminv1.ReverseMirrorResponse_Topic, skipped bool,
	refresh func(context.Context) error,
) ([]loss, error) {
	discards, err := r.discards(ctx, topics)
	if err != nil {
		return nil, err
	}
	byName := topicsByName(topics)
	list, denied := make([]loss, len(discards)), []string(nil)
	read := func(clusters *losses.Clusters, i int) error {
		d := discards[i]
		t := byName[d.Topic]
		if skipped { // a new copy starts at the other cluster's log start
			d.Returning, d.Missing = d.Returning+d.Missing, 0
		}
		list[i] = loss{Discard: d, Files: []savedFile{}, skipped: skipped, unrelated: skipped && len(t.GetSourceTopicId()) == 0}
		if list[i].unrelated && r.saveDir == "" {
			return nil // all records of an unrelated topic would be read, only to count them
		}
		if skipped && r.saveDir != "" {
			d.Replaced = d.Cut // the operator may delete the whole topic next
		}
		p := clusters.Partition(t, d)
		p.Committing, p.Hangs = r.commits.producers(d.Topic, d.Partition), r.commits.hangs(d)
		return r.read(ctx, p, &list[i])
	}
	update := func() error {
		err := r.request(ctx, refresh)
		if err == nil {
			discards, err = r.discards(ctx, topics)
		}
		return err
	}
	done := make([]bool, len(list))
	clusters.TryEach(len(list), func(clusters *losses.Clusters, i int) (err error) {
		if losses.Concurrent(discards[i]) {
			err = read(clusters, i)
			done[i] = err == nil
		}
		return err
	})
	for i := range list {
		if done[i] {
			continue
		}
		switch err := reread(func() error { return read(clusters, i) }, update); {
		case client.Denied(err) && r.saveDir == "":
			list[i].Records, denied = nil, append(denied, list[i].Topic)
		case errors.Is(err, kerr.OffsetOutOfRange):
			return nil, fmt.Errorf("records of %s were deleted while they were read, and nothing was changed; repeat the command", list[i].name())
		case unreadable(err):
			return nil, fmt.Errorf("cannot read the lost records of %s, and nothing was changed: %s", list[i].name(), unreadableRemedy)
		case err != nil:
			r.Notef("chronik-server: cannot read or save the lost records of %s; nothing was changed", list[i].name())
			return nil, err
		}
	}
	if len(denied) > 0 {
		r.Warn(fmt.Sprintf("without READ permission on %s, the lost records cannot be counted; transactions can lose records below the cut too",
			client.Some(slices.Compact(denied))))
	}
	return list, nil
}

// reread repeats a read that has met deleted records, after it has updated the offsets.
func reread(read, update func() error) error {
	err := read()
	for retries := 0; errors.Is(err, kerr.OffsetOutOfRange) && retries < maxRereads; retries++ {
		err = update()
		if err == nil {
			err = read()
		}
	}
	return err
}

// read counts the affected records of a partition, and saves them with --save.
func (r *reverser) read(ctx context.Context, p *losses.Partition, l *loss) error {
	err := r.collect(l, "lost", func(save func(*kgo.Record) error) (err error) {
		l.Records, err = p.Read(ctx, save)
		return err
	})
	if err == nil && r.saveDir != "" {
		err = r.collect(l, "deleted", func(save func(*kgo.Record) error) error { return p.ReadDeleted(ctx, l.Records, save) })
	}
	if err != nil {
		return err
	}
	err = r.collect(l, "removed", func(save func(*kgo.Record) error) (err error) {
		if l.Recopied {
			l.Keys, err = p.ReadKeys(ctx, l.Records, save)
		} else {
			l.Removed, err = p.ReadRemoved(ctx, l.Records, save)
		}
		return err
	})
	if errors.Is(err, kerr.ResourceNotFound) { // a broker of release 0.4.0 reads only the sources of its mirrored topics
		r.output.Lock()
		defer r.output.Unlock()
		r.Warn(fmt.Sprintf("the records of %s are not compared with the other cluster's; upgrade the brokers to compare them", l.name()))
		return nil
	}
	return err
}

// collect runs read. With --save, it writes the records to a file of the given kind.
func (r *reverser) collect(l *loss, kind string, read func(save func(*kgo.Record) error) error) error {
	if r.saveDir == "" {
		return read(func(*kgo.Record) error { return nil })
	}
	file, err := saveRecords(r.saveDir, l.Topic, l.Partition, kind, read)
	if err == nil && file.Records > 0 {
		l.Files = append(l.Files, file)
	}
	return err
}

// checkReplicas reports offline replicas. An undo does not start without them, because it would leave the standby
// with emptied topics, and without a running copy.
func (r *reverser) checkReplicas(ctx context.Context, topics []string) error {
	nodes, err := mirrors.OfflineNodes(ctx, r.Admin, topics...)
	if err != nil || len(nodes) == 0 {
		return err
	}
	problem := fmt.Sprintf("node %s has offline replicas, and the truncated topics copy nothing without them; "+
		"start it, repair or replace its offline disks, or move the replicas", client.IDs(nodes))
	if r.undo && r.accept {
		return errors.New("nothing was changed: " + problem)
	}
	r.Warn(problem)
	return nil
}

// checkRoom reports the topics that cannot be copied again after they are emptied. An undo does not start then, because it would
// destroy the standby's complete copy. A failback continues, because it also stops the writes to the former source.
func (r *reverser) checkRoom(topics []*adminv1.ReverseMirrorResponse_Topic) error {
	var names []string
	var nodes []int32
	for _, t := range topics {
		if len(t.GetNodesWithoutRoom()) > 0 {
			names, nodes = append(names, t.GetName()), append(nodes, t.GetNodesWithoutRoom()...)
		}
	}
	if len(names) == 0 {
		return nil
	}
	slices.Sort(nodes)
	problem := fmt.Sprintf("the compacted logs of %s must be emptied and copied again, but node %s has too little disk space for that "+
		"beside the backlog of the other topics, which includes tiered ones while uploads fail or are delayed; add space, "+
		"or exclude new topics from the mirror; unless the disk is nearly full, you can also lower mirror.disk.reserve.bytes with 'chronik-server config set'",
		client.Some(names), client.IDs(slices.Compact(nodes)))
	if r.undo && r.accept {
		return errors.New("nothing was changed: " + problem)
	}
	r.Warn(problem)
	return nil
}

// apply reverses the topics of the preview, and no others.
func (r *reverser) apply(ctx context.Context, result *reversal) error {
	if err := r.recheck(ctx, result); err != nil {
		return err
	}
	timeout := acceptTimeout(r.Timeout, len(result.Partitions))
	patient, err := r.NewKafkaClient([]kgo.Opt{
		kgo.RequestTimeoutOverhead(min(max(timeout, time.Second), maxResponseWait)),
		kgo.AlwaysRetryEOF(), // the preview has shown that the security settings are right
	})
	if err != nil {
		return err
	}
	defer patient.Close()
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	_, err = r.send(ctx, patient, result.Topics, true)
	if err != nil && !errors.Is(err, kerr.OperationNotAttempted) {
		r.Notef("chronik-server: some topics may already be truncated; repeat the command to continue")
	}
	result.Accepted = err == nil
	return err
}

// acceptTimeout grows with the number of partitions. The first truncations load the cluster while it still reverses the
// other topics, and a timeout would leave those writable.
func acceptTimeout(timeout time.Duration, partitions int) time.Duration {
	scaled := min(timeout, maxResponseWait) * time.Duration(1+partitions/partitionsPerTimeout)
	return max(timeout, min(scaled, maxResponseWait))
}
