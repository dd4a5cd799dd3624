package mirror

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/mirrors"
	"github.com/chronik-stream/chronik/internal/mirror"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/platform/text"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	mirrorv1 "github.com/chronik-stream/chronik/proto/mirror/v1"
)

const (
	pollInterval = 250 * time.Millisecond
	// reasonInterval limits the lines of reasons that contain changing numbers.
	reasonInterval = 5 * time.Second
	maxReasons     = 10
	// metadataTolerance covers the interval between two copies of the metadata, and the offset between clocks.
	metadataTolerance = time.Minute
	// listingTimeout bounds the wait for a source that may be shut down, because the --timeout of a promotion can be hours.
	listingTimeout = 10 * time.Second
)

func (c *connection) promote() *cobra.Command {
	return &cobra.Command{
		Use:   "promote NAME [TOPIC...]",
		Short: "Make mirrored topics writable without losing records",
		Long: "Makes topics writable for a planned cutover: the named ones, or all. Each waits until the source is idle and\n" +
			"copied, and has no open transaction and no active group on it. Meanwhile, producers get a retriable error here.\n\n" +
			"The command names what it waits for, until it is interrupted or an explicit --timeout expires. The promotion then\n" +
			"continues; repeat the command to wait again, or cancel it with 'mirror resume'.\n\n" +
			"The exit code is 3 if a topic is not promoted because it is paused, has stopped, or is selected but not mirrored.",
		Example: "  chronik-server mirror promote legacy orders payments\n  chronik-server mirror promote legacy --timeout 10m",
		Args:    nameTopicsArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			return c.cutOver(cmd, args[0], args[1:], clusterv1.ChangeMirror_ACTION_PROMOTE)
		},
	}
}

func (c *connection) failover() *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use:   "failover NAME [TOPIC...]",
		Short: "Make mirrored topics writable after the loss of the source",
		Long: "Makes topics writable without contacting the source: the named ones, or all. Records that were not copied yet\n" +
			"are missing, and open transactions are aborted. A transaction may therefore survive in only some partitions.\n" +
			"While the source is intact, 'mirror undo' makes the topics copies again.\n\n" +
			"The command shows the last known lag before it asks for confirmation. It then waits until all partitions accept\n" +
			"writes, and reports the aborted transactions.",
		Example: "  chronik-server mirror failover primary --yes",
		Args:    nameTopicsArgs,
	}
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask for confirmation")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if !yes {
			if err := c.confirmFailover(cmd, args[0], args[1:]); err != nil {
				return err
			}
		}
		return c.cutOver(cmd, args[0], args[1:], clusterv1.ChangeMirror_ACTION_FAILOVER)
	}
	return cmd
}

func (c *connection) confirmFailover(cmd *cobra.Command, name string, topics []string) error {
	if c.AtTerminal() { // otherwise Confirm fails
		err := c.run(cmd, false, func(ctx context.Context) error {
			all, err := c.state(ctx, name, nil)
			if err != nil {
				return err
			}
			m, err := all.Only(topics)
			if err != nil {
				return err
			}
			err = command.Result{Table: func(t *command.Table) { lagTable(t, m, all) }}.Print(c.Err, "table")
			c.Warn(c.findCutCopies(ctx, m)...)
			return err
		})
		if err != nil {
			return err
		}
	}
	what := "all topics"
	if len(topics) > 0 {
		what = client.Plural(len(topics), "topic")
	}
	return c.Confirm(cmd.Context(), fmt.Sprintf("fail over %s of mirror %q, without the records that are not copied yet?", what, name))
}

// lagTable shows what a failover of the topics in m is known to lose. Their offsets depend on all topics of the mirror.
func lagTable(t *command.Table, m, all mirrors.Mirror) {
	t.Head("TOPIC", "STATE", "LAST KNOWN LAG", "LAG TIME")
	for _, topic := range m.Topics {
		if !topic.Writable() {
			t.Row(topic.Name, topic.State, topic.RecordsText(), topic.TimeText())
		}
	}
	for _, note := range slices.Concat(m.Unmirrored(), m.DeletedTopics(), m.Omissions(), all.OffsetsAhead()) {
		t.Line("%s", note.String())
	}
	for _, line := range slices.Concat(neverComplete(m.Topics), alreadyFailedOver(m), leftoverOffsets(m, map[string]bool{}), failoverRisks(m, all)) {
		t.Line("%s", line)
	}
	if m.Schemas.Exist() {
		schemaLines(t, m.Schemas)
	}
}

// copies returns the topics that a failover changes.
func copies(m mirrors.Mirror) []string {
	return inStates(m, mirrors.Mirroring, mirrors.Paused, mirrors.Stopped, mirrors.Promoting, mirrors.Truncating)
}

// unknownNotes returns a line if the age of the metadata is unknown. The controller is new and may lack notes, or each of its
// passes had an error, possibly in only one topic.
func unknownNotes(m mirrors.Mirror) []string {
	if m.MetadataCopied != nil || len(copies(m)) == 0 {
		return nil
	}
	return []string{"the current controller has not yet copied the metadata without errors, so changes of ACLs, quotas, configurations and " +
		"group offsets may be missing, and so may warnings about topics; check the mirror's alerts from before the outage"}
}

// outdatedMetadata returns a line if the copy of the metadata had failed while records still arrived. The outage has
// replaced the notes of those failures with its own.
func outdatedMetadata(m mirrors.Mirror, now time.Time) []string {
	if m.MetadataCopied == nil {
		return nil
	}
	age := now.Sub(*m.MetadataCopied) - metadataTolerance
	newerRecords := func(t mirrors.Topic) bool {
		return !t.Writable() && t.Seconds != nil && time.Duration(*t.Seconds)*time.Second < age
	}
	if !slices.ContainsFunc(m.Topics, newerRecords) {
		return nil
	}
	return []string{fmt.Sprintf("the metadata was last copied without errors at %s, which is before the lag time; "+
		"later changes of ACLs, quotas, configurations and group offsets may be missing", formatTime(*m.MetadataCopied))}
}

// connectOffsetsTopic matches the usual values of offset.storage.topic. Nothing else identifies such a topic.
var connectOffsetsTopic = regexp.MustCompile(`(?i)connect.*offset|^mm2-offsets\.`)

// connectOffsets returns a line about the copies that seem to hold the positions of source connectors.
func connectOffsets(m mirrors.Mirror) []string {
	topics := slices.DeleteFunc(copies(m), func(name string) bool { return !connectOffsetsTopic.MatchString(name) })
	if len(topics) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("the positions of Kafka Connect's source connectors in %s can be ahead of their output, so the connectors "+
		"can skip input; before you start them, reset them to a position before the lag time of their topics", client.Some(topics))}
}

// streamsState returns a line about those of the topics that seem to be changelogs. The checkpoint of a state store has no leader
// epoch, so Streams cannot detect that other records have replaced those below it.
func streamsState(topics []string) []string {
	topics = slices.DeleteFunc(slices.Clone(topics), func(name string) bool { return !mirror.IsChangelog(name) })
	if len(topics) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("the local state stores of %s can keep lost or discarded records, so Kafka Streams can compute wrong results; "+
		"delete the state.dir of each instance before you next start it against this cluster", client.Some(topics))}
}

// externalSchemas returns a line if the topics include _schemas, from whose records Confluent's registry derives its next ID.
func externalSchemas(topics []string) []string {
	if !slices.Contains(topics, "_schemas") {
		return nil
	}
	return []string{"a registry that uses _schemas in this cluster assigns the IDs of lost or discarded schemas again, so records can decode with " +
		"another schema; unless the applications use the built-in registry, follow docs/operations/external-registry-failover.md"}
}

// expiringCopies returns a line about the stopped topics, whose source may have deleted their records.
func expiringCopies(m mirrors.Mirror) []string {
	topics := inStates(m, mirrors.Stopped)
	if len(topics) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("retention applies from the failover on, and can delete the last copy of the records in the stopped topics (%s); "+
		"to keep them, run 'chronik-server topic alter TOPIC -c retention.ms=-1 -c retention.bytes=-1'", client.Some(topics))}
}

// revivedRecords returns a line about the copies that have not followed a deletion at the source yet.
func revivedRecords(m mirrors.Mirror) []string {
	var partitions []string
	for _, t := range m.Topics {
		for _, p := range t.Partitions {
			if p.DeferredStart > 0 && !t.Writable() {
				partitions = append(partitions, fmt.Sprintf("%s-%d below offset %d", t.Name, p.Partition, p.DeferredStart))
			}
		}
	}
	if len(partitions) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("these records are deleted at the source, but stay readable here, because groups may have to process them again: %s; "+
		"retention can delete them, so process them soon; if they were erased on purpose, repeat that with 'chronik-server topic truncate'", strings.Join(partitions, ", "))}
}

// stopCauses returns a line for each cause of stopped topics. A failover erases the cause, and the last known lag is from before it.
func stopCauses(m mirrors.Mirror) (lines []string) {
	affected := map[string][]string{}
	for _, t := range m.Topics {
		if t.State == mirrors.Stopped {
			cause, _, _ := strings.Cut(t.Reason, "; ") // the remedy follows
			affected[cause] = append(affected[cause], t.Name)
		}
	}
	for _, cause := range slices.Sorted(maps.Keys(affected)) {
		lines = append(lines, text.Printable(fmt.Sprintf("the copy of %s has stopped: %s; a failover makes that outdated copy writable, "+
			"and its last known lag omits the source's later changes", strings.Join(affected[cause], ", "), cause)))
	}
	return lines
}

// earlierFailovers returns a line about the topics of all that were failed over before the read-only topics of selected.
// The mirror has continued to copy offsets, although the source may have written results to those topics.
func earlierFailovers(selected, all mirrors.Mirror) []string {
	pending := copies(selected)
	earlier := slices.DeleteFunc(inStates(all, mirrors.FailedOver), func(name string) bool { return slices.Contains(pending, name) })
	if len(pending) == 0 || len(earlier) == 0 || len(all.Settings.Groups) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("the offsets of groups have not waited for %s since an earlier failover or drill; "+
		"an application that has written there at the source can skip input", client.Some(earlier))}
}

// failoverRisks returns what the lag of the selected topics does not show.
func failoverRisks(selected, all mirrors.Mirror) []string {
	return slices.Concat(alreadyPromoted(selected), earlierFailovers(selected, all), unknownNotes(selected), outdatedMetadata(selected, time.Now()),
		connectOffsets(selected), streamsState(copies(selected)), externalSchemas(copies(selected)), stopCauses(selected), expiringCopies(selected),
		revivedRecords(selected), unaudited(selected.Topics), mirrors.Unreadable(selected.Topics), outdatedConfigs(all))
}

// outdatedConfigs returns a line if the topics take turns in the copy of their configurations.
func outdatedConfigs(m mirrors.Mirror) []string {
	count := len(copies(m))
	if count <= mirror.ConfigsPerPass {
		return nil
	}
	return []string{fmt.Sprintf("the mirror copies the configurations of %d topics at a time, so they can be %d sync intervals older than the "+
		"other metadata; if the source has just raised a retention, pause the mirror and raise it here first",
		mirror.ConfigsPerPass, count/mirror.ConfigsPerPass)}
}

// leftoverOffsets returns a line about the groups whose offsets the mirror cannot replace, except those in warned, and adds them
// to it. A failback discards the results of a former source, but keeps its offsets if the standby has never copied them.
func leftoverOffsets(m mirrors.Mirror, warned map[string]bool) []string {
	groups := slices.DeleteFunc(m.LeftoverGroups(), func(group string) bool { return warned[group] })
	if len(groups) == 0 {
		return nil
	}
	for _, group := range groups {
		warned[group] = true
	}
	return []string{text.Printable(fmt.Sprintf("these groups keep offsets here that the source lacks: %s; if a failback has discarded their results, "+
		"they skip that input, so replay the saved records, or run 'chronik-server group reset'", client.Some(groups)))}
}

// alreadyFailedOver returns a line about the topics that a cutover leaves as they are. Its report would otherwise
// present the lag of a forgotten drill as the current one.
func alreadyFailedOver(m mirrors.Mirror) []string {
	topics := slices.DeleteFunc(slices.Clone(m.Topics), func(t mirrors.Topic) bool { return t.State != mirrors.FailedOver })
	if len(topics) == 0 {
		return nil
	}
	first := slices.MinFunc(topics, func(a, b mirrors.Topic) int { return a.Since.Compare(b.Since) })
	return []string{fmt.Sprintf("already failed over, first at %s: %s; the source's records since then are missing, and the lag does not include them; "+
		"if that was a drill, its records are still here, and 'chronik-server mirror undo' ends it while the source is intact",
		formatTime(first.Since), client.Some(topicNames(topics)))}
}

// alreadyPromoted returns a line about the promoted topics of a failover. Their lag is 0, also if the applications have since
// returned to the source.
func alreadyPromoted(m mirrors.Mirror) []string {
	topics := slices.DeleteFunc(slices.Clone(m.Topics), func(t mirrors.Topic) bool { return t.State != mirrors.Promoted })
	if len(topics) == 0 {
		return nil
	}
	first := slices.MinFunc(topics, func(a, b mirrors.Topic) int { return a.Since.Compare(b.Since) })
	return []string{fmt.Sprintf("already promoted, first at %s: %s; any records that the source has received since then, as after a failback, "+
		"are missing, and the lag does not include them", formatTime(first.Since), client.Some(topicNames(topics)))}
}

// warnOfFailover repeats the notes that end with a failover. It takes the earlier state of its topics, and of all topics.
func (c *connection) warnOfFailover(before, all mirrors.Mirror) {
	for _, note := range slices.Concat(before.Unmirrored(), all.OffsetsAhead()) {
		c.Warn(text.Printable(note.String()))
	}
	for _, line := range failoverRisks(before, all) {
		c.Warn(line)
	}
}

// neverComplete returns a line about the topics whose lag time is unknown, if there are any.
func neverComplete(topics []mirrors.Topic) []string {
	incomplete := slices.DeleteFunc(slices.Clone(topics), func(t mirrors.Topic) bool { return t.Seconds != nil })
	if len(incomplete) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("No complete copy of %s is known, so records of any age may be missing.", client.Some(topicNames(incomplete)))}
}

func (c *connection) cutOver(cmd *cobra.Command, name string, topics []string, action clusterv1.ChangeMirror_Action) error {
	c.Alters = true
	return c.run(cmd, true, func(ctx context.Context) error {
		if action == clusterv1.ChangeMirror_ACTION_PROMOTE && len(topics) == 0 {
			if err := c.awaitFinalCopy(ctx, cmd, name); err != nil {
				return err
			}
		}
		before, all, err := c.checkChange(ctx, name, action, topics)
		if err != nil {
			return err
		}
		warnedGroups := map[string]bool{}
		for _, line := range slices.Concat(alreadyFailedOver(before), leftoverOffsets(before, warnedGroups)) {
			c.Warn(line)
		}
		for _, note := range before.DeletedTopics() {
			c.Warn(text.Printable(note.String()))
		}
		warned := map[string]bool{}
		c.warnOfOmissions(before, warned)
		transient := []string{mirrors.Promoting, mirrors.Opening}
		if action == clusterv1.ChangeMirror_ACTION_FAILOVER {
			c.warnOfFailover(before, all)
			transient = []string{mirrors.Opening} // the promotion of a skipped topic would wait for the lost source
		}
		// The warnings come first. A request can apply although it fails, and a repeated command then no longer finds their causes.
		if err := c.request(ctx, func(ctx context.Context) error { return mirrors.Change(ctx, c.Kafka, name, action, topics...) }); err != nil {
			return err
		}
		ctx, cancel := c.Limit(ctx, cmd)
		defer cancel()
		var omitted, moved []mirrors.Note
		m, err := c.await(ctx, name, topics, func(m mirrors.Mirror) {
			if slices.ContainsFunc(m.Topics, func(t mirrors.Topic) bool { return t.State == mirrors.Promoting }) {
				c.warnOfOmissions(m, warned)
				for _, line := range leftoverOffsets(m, warnedGroups) {
					c.Warn(line)
				}
				omitted, moved = m.Unmirrored(), slices.DeleteFunc(m.MovedGroups(), m.AwaitsGroup) // these notes end with the last promotion
			}
		}, transient...)
		if err != nil {
			return err
		}
		if err := c.Print(command.Result{Value: m, Names: topicNames(m.Topics), Table: func(t *command.Table) { cutoverTable(t, m) }}); err != nil {
			return err
		}
		if action == clusterv1.ChangeMirror_ACTION_PROMOTE && len(topics) == 0 && len(omitted) == 0 {
			omitted = c.findOmitted(ctx, m)
		}
		for _, note := range slices.Concat(omitted, moved) {
			c.Warn(text.Printable(note.String()))
		}
		if action == clusterv1.ChangeMirror_ACTION_FAILOVER { // only now, because a leaderless partition may have needed the election
			c.Warn(c.findCutCopies(ctx, m)...)
		}
		c.warnOfResets(ctx, inStates(m, mirrors.Promoted, mirrors.FailedOver))
		if len(topics) > 0 {
			c.warnOfDeadLetters(ctx, slices.DeleteFunc(copies(all), func(name string) bool { return slices.Contains(topics, name) }))
			c.warnOfOpenMirror(ctx, name, action)
		}
		if err := checkWritable(m, action); err != nil {
			return err
		}
		if len(topics) == 0 && m.HiddenReadOnlyTopics > 0 {
			return command.NotFoundf("still read-only: %s on which you lack DESCRIBE permission; repeat the command to check again",
				client.Plural(m.HiddenReadOnlyTopics, "topic"))
		}
		if len(omitted) > 0 {
			return command.NotFoundf("not mirrored: %s of the source; to copy them, resolve any conflict, and run 'chronik-server mirror resync'",
				client.Plural(len(omitted), "selected topic"))
		}
		return nil
	})
}

// checkWritable returns an error if a cutover has left topics read-only.
func checkWritable(m mirrors.Mirror, action clusterv1.ChangeMirror_Action) error {
	if left := inStates(m, mirrors.Truncating); len(left) > 0 {
		return command.NotFoundf("still being truncated: %s; repeat the command when 'chronik-server mirror describe' shows that this has ended",
			client.Some(left))
	}
	left := topicNames(slices.DeleteFunc(m.Topics, mirrors.Topic.Writable))
	switch {
	case len(left) == 0:
		return nil
	case action == clusterv1.ChangeMirror_ACTION_FAILOVER: // they were being truncated when it started
		return command.NotFoundf("still read-only: %s; repeat the command", client.Some(left))
	}
	return command.NotFoundf("still read-only: %s; resume and promote, or fail over", client.Some(left))
}

// warnOfOmissions repeats the notes about what is not copied, because they end with the cutover. It skips those in warned.
func (c *connection) warnOfOmissions(m mirrors.Mirror, warned map[string]bool) {
	m.Notes = slices.DeleteFunc(slices.Clone(m.Notes), func(n mirrors.Note) bool { return warned[n.String()] })
	for _, note := range m.Notes {
		if note.IsOmission() {
			warned[note.String()] = true
		}
	}
	for _, note := range m.Omissions() {
		c.Warn(text.Printable(note.String()))
	}
}

// findOmitted compares a mirror with the source's topics. Its notes do not suffice if the last promotion has ended before
// this command.
func (c *connection) findOmitted(ctx context.Context, m mirrors.Mirror) (omitted []mirrors.Note) {
	ctx, cancel := context.WithTimeout(ctx, listingTimeout)
	defer cancel()
	listing, err := mirrors.Inspect(ctx, c.Kafka, &adminv1.InspectSourceRequest{Mirror: m.Name})
	if err != nil {
		c.Warn(text.Printable(fmt.Sprintf("cannot check whether the source has topics without a copy: %s; if it still runs, repeat the command",
			client.ErrorText(err, ""))))
	}
	for _, name := range m.Lacking(listing.GetTopics()) {
		omitted = append(omitted, mirrors.Note{Topic: name, Message: "selected at the source, but not mirrored"})
	}
	return omitted
}

// warnOfResets names the groups that do not continue at their offsets. A copy cannot always keep the records that the source
// has deleted until its group offsets have followed.
func (c *connection) warnOfResets(ctx context.Context, topics []string) {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	groups, affected, err := mirrors.BelowStart(ctx, c.Kafka, topics)
	if len(groups) > 0 {
		c.Warn(text.Printable(fmt.Sprintf("these groups have offsets below the log start of %s, and skip their backlog with auto.offset.reset=latest: %s; "+
			"before you start them, find those partitions with 'chronik-server group describe', and run 'group reset --to-earliest' for them; "+
			"if they have processed the deleted records, as Streams does, and their output has a lag time, those results can be missing",
			client.Some(affected), strings.Join(groups, ", "))))
	}
	if err != nil {
		c.Warn(fmt.Sprintf("cannot check whether groups have offsets below a log start: %s; check them with 'chronik-server group describe' "+
			"before you start them", client.ErrorText(err, "")))
	}
}

// warnOfDeadLetters names the dead-letter topics among those that a cutover has left read-only.
func (c *connection) warnOfDeadLetters(ctx context.Context, left []string) {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	topics, err := mirrors.DeadLetterTopics(ctx, c.Kafka, left)
	if err != nil && !client.Denied(err) {
		c.Warn(fmt.Sprintf("cannot check whether dead-letter topics are still read-only: %s; check them with 'chronik-server mirror describe' "+
			"before you start share groups here", client.ErrorText(err, "")))
	}
	if len(topics) > 0 {
		c.Warn(fmt.Sprintf("these dead-letter topics are still read-only: %s; a share group that uses one stalls after a failed record, "+
			"so cut it over before you start that group here", client.Some(topics)))
	}
}

// warnOfOpenMirror follows a cutover of named topics, which does not close the mirror even if they were its last.
func (c *connection) warnOfOpenMirror(ctx context.Context, name string, action clusterv1.ChangeMirror_Action) {
	m, err := c.state(ctx, name, nil)
	if err != nil || m.State == "closed" || m.ReadOnlyTopics > 0 || m.HiddenReadOnlyTopics > 0 {
		return // the cutover has succeeded, so a failure only costs the warning
	}
	verb := "promote"
	if action == clusterv1.ChangeMirror_ACTION_FAILOVER {
		verb = "failover"
	}
	c.Warn(fmt.Sprintf("mirror %s has no read-only topic left, but still copies new topics, and the selected ACLs, quotas and group configurations; "+
		"to end that, run 'chronik-server mirror %s %s' without topics", name, verb, name))
}

// await returns the state of a mirror once none of the topics is in a transient state. It outlasts broker failures.
// observe receives each state.
func (c *connection) await(ctx context.Context, name string, topics []string, observe func(mirrors.Mirror), transient ...string) (mirrors.Mirror, error) {
	progress := c.NewProgress()
	defer progress.Erase()
	var reasons []string
	explainAt := time.Now().Add(time.Second) // a step that takes a moment needs no reason
	for {
		m, err := c.state(ctx, name, topics)
		switch {
		case client.Denied(err) || errors.Is(err, kerr.ResourceNotFound):
			return m, err
		case err == nil:
			observe(m)
			pending := slices.DeleteFunc(slices.Clone(m.Topics), func(t mirrors.Topic) bool { return !t.In(transient...) })
			if len(pending) == 0 {
				return m, nil
			}
			reasons = obstacles(m, pending)
			progress.Update("%d of %s left", len(pending), client.Plural(len(m.Topics), "topic"))
		case ctx.Err() == nil:
			reasons = []string{"the cluster does not respond: " + client.ErrorText(err, "")}
		}
		if len(reasons) > 0 && time.Now().After(explainAt) {
			progress.Explain(reasons...)
			explainAt = time.Now().Add(reasonInterval)
		}
		if err := clock.Sleep(ctx, pollInterval); err != nil {
			return m, c.unfinished(ctx, reasons)
		}
	}
}

// unfinished returns an error with an exit code, so that an interruption also reports that the change continues.
func (c *connection) unfinished(ctx context.Context, reasons []string) error {
	message := "interrupted"
	if command.TimedOut(ctx) {
		message = fmt.Sprintf("not finished within %v", c.Timeout)
	}
	if len(reasons) > 0 {
		message += " (" + text.Printable(reasons[0]) + ")"
	}
	return command.WithCode(command.ExitFailed, errors.New(message+"; the cluster continues, and the command can be repeated"))
}

func obstacles(m mirrors.Mirror, pending []mirrors.Topic) []string {
	reasons := mirrors.Errors(pending)
	needsSource := slices.ContainsFunc(pending, func(t mirrors.Topic) bool { return t.State == mirrors.Promoting })
	for _, n := range m.Notes {
		if needsSource && (n.Is(mirrorv1.SyncStatus_Note_KIND_PROMOTION_BLOCKED) || n.Is(mirrorv1.SyncStatus_Note_KIND_ERROR)) {
			reasons = append(reasons, n.String())
		}
	}
	if more := len(reasons) - maxReasons; more > 0 {
		reasons = append(reasons[:maxReasons], fmt.Sprintf("%d more reasons, which 'chronik-server mirror describe' shows", more))
	}
	return reasons
}

func cutoverTable(t *command.Table, m mirrors.Mirror) {
	t.Head("TOPIC", "STATE", "PARTITIONS", "LAST KNOWN LAG", "LAG TIME", "ABORTED TRANSACTIONS")
	for _, topic := range m.Topics {
		t.Row(topic.Name, topic.State, len(topic.Partitions), topic.RecordsText(), topic.TimeText(), topic.AbortedTransactions)
	}
	for _, line := range mirrors.Errors(m.Topics) {
		t.Line("%s", line)
	}
	if slices.ContainsFunc(m.Topics, func(t mirrors.Topic) bool { return t.State == mirrors.FailedOver }) {
		t.Line("Writes that the source accepted within the lag time before the failover may be missing, even if the lag is 0.")
		t.Line("Before you redirect the clients, stop the consumers that assign partitions manually or keep offsets across a rebalance, " +
			"and Java consumers before 4.3 with group.protocol=consumer: they can commit their position on the source, and skip the input of lost results.")
		if m.Schemas.Exist() { // a lost ID is never reused, but the number of a lost version can be
			t.Line("If a schema may be lost, restart the applications that use schemas: they cache lost versions, and can misread new records.")
		}
	}
	for _, line := range neverComplete(m.Topics) {
		t.Line("%s", line)
	}
	newIDLine(t, m.Topics)
	if m.Schemas.Exist() {
		schemaLines(t, m.Schemas)
	}
	abortedTable(t, m.Topics)
}
