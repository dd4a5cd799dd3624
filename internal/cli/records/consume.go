package records

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/messages"
	"github.com/chronik-stream/chronik/internal/client/serde"
	"github.com/chronik-stream/chronik/internal/platform/text"
)

// consuming has the flags of consume.
type consuming struct {
	topics     []string
	group      string
	offset     string
	until      string
	number     int64
	partitions []int32
	layout     string
	separator  string
	delimiter  string
	null       string
	encoding   string
	export     string
	follow     bool
	exit       bool // kcat's word for not to follow
	committed  bool // isolation level read_committed
	selection  selection
	share      sharing

	from      client.OffsetSpec
	to        client.OffsetSpec
	begin     map[string]map[int32]int64 // where each partition begins if nothing is committed
	start     kadm.ListedOffsets         // the first offsets there are
	progress  *Progress
	rejoining bool // the group is out of reach, and that has been said

	unserved map[partition]bool // partitions whose offsets are unknown
	began    time.Time
	joined   time.Time // when partitions were looked for last

	out       *bufio.Writer
	show      func(r *kgo.Record) error
	remaining int64 // records still to show; < 0: no limit
}

// ConsumeCommand makes the command that reads records.
func ConsumeCommand(g *command.Globals) *cobra.Command {
	var s consuming
	cmd := &cobra.Command{
		Use:   "consume TOPIC...",
		Short: "Read records from topics",
		Long: "Reads topics from the start to their current end offsets and exits; --follow waits for new records.\n" +
			"With a group (-g) it resumes at the committed offsets and commits the records that it has printed or filtered out.\n" +
			"With --share it takes records from a queue, accepts each after printing it, and exits when the group has caught up.\n" +
			kcatHelp + layoutHelp,
		Example: "  chronik-server consume orders\n" +
			"  chronik-server consume orders -g billing --follow\n" +
			"  chronik-server consume jobs -g workers --share -n 1\n" +
			"  chronik-server consume orders --offset @-1h -f '%p %o %k=%s %h\\n'\n" +
			"  chronik-server consume orders --offset @2026-01-02 --until @2026-01-03 -K '\\t'\n" +
			"  chronik-server consume orders --where 'total>100' --contains berlin\n" +
			"  chronik-server consume orders -p 0 --offset -10 --format json",
		Args: command.RangeArgs(1, 0, "a topic name"),
	}
	c := &connection{command.NewClient(g, cmd)}
	flags := cmd.Flags()
	s.offset, s.layout, s.delimiter = "start", `%s\n`, `\n`
	command.TextVar(flags, &s.group, "group", "g", "group", "read as a member of this consumer group")
	command.TextVar(flags, &s.offset, "offset", "", "position", "start position: start, end, N, -N (the last N), @TIME (milliseconds, a date or -1h)")
	command.TextVar(flags, &s.until, "until", "", "position", "stop before offset N, before the first record at or after @TIME, or at end (the default)")
	flags.Int64VarP(&s.number, "number", "n", 0, "stop after this many records; 0 is unlimited")
	command.PartitionsVar(flags, &s.partitions)
	command.TextVar(flags, &s.layout, "layout", "f", "layout", "output layout of a record")
	command.TextVar(flags, &s.separator, "key-separator", "K", "text", "print the key, followed by this separator and the value")
	command.TextVar(flags, &s.delimiter, "delimiter", "D", "text", "print this delimiter after each record")
	nullVar(flags, &s.null, "NULL", "print this text for a null key or value; -Z alone prints NULL, and the default is nothing")
	command.ChoiceVar(flags, &s.encoding, "encoding", "", "output encoding of keys and values", encodings...)
	command.TextVar(flags, &s.export, "export", "", "format", "print decoded records as jsonl or csv; implies --read-committed")
	flags.BoolVar(&s.follow, "follow", false, "wait for new records instead of stopping at the end")
	flags.BoolVar(&s.committed, "read-committed", false, "skip aborted transactions, and end before the first open one")
	flags.BoolVar(&s.share.enabled, "share", false, "join the group (-g) as a share group")
	flags.BoolVar(&s.share.reject, "reject", false, "with --share, reject the printed records instead of accepting them")
	flags.BoolVar(&s.selection.typeNames, "type-names", false, "add @type to each Protobuf key or value and each Avro record, so that produce keeps their types")
	s.selection.addFlags(cmd)
	s.kcatVars(cmd)
	_ = cmd.RegisterFlagCompletionFunc("group", c.CompleteFlag(command.GroupNames))
	cmd.ValidArgsFunction = c.CompleteArgs(command.TopicNames)
	cmd.RunE = func(cmd *cobra.Command, topics []string) error {
		s.topics = topics
		opts, err := s.options(cmd, c)
		if err != nil {
			return err
		}
		c.Needs = "--operation read --topic " + strings.Join(topics, " --topic ")
		if s.group != "" {
			c.Needs = "--consumer --topic " + strings.Join(topics, " --topic ") + " --group " + text.ShellWord(s.group)
		}
		return c.Run(cmd, true, func(ctx context.Context) error { return c.consumeAll(ctx, &s) }, opts...)
	}
	return cmd
}

// options checks the flags and turns them into options of the client.
func (s *consuming) options(cmd *cobra.Command, c *connection) ([]kgo.Opt, error) {
	now := time.Now()
	err := command.Filled(cmd, "group", "until", "export")
	if err == nil {
		err = s.kcatOffset(cmd, &c.Options)
	}
	if err == nil {
		err = s.selection.compile(cmd, c)
	}
	if err != nil {
		return nil, err
	}
	if s.offset == "stored" {
		if s.group == "" {
			return nil, command.Usagef("--offset stored needs a group; add -g, or specify another position")
		}
		s.offset = "start" // where nothing is stored
	}
	if s.from, err = client.ParseOffsetSpec("--offset", s.offset, now); err != nil {
		return nil, err
	}
	if s.exit && s.follow {
		return nil, command.Usagef("-e and --follow are mutually exclusive")
	}
	s.to = client.OffsetSpec{Kind: client.AtEnd}
	if s.until != "" {
		if s.to, err = client.ParseOffsetSpec("--until", s.until, now); err != nil {
			return nil, err
		}
		if s.follow && s.to.Kind != client.AtOffset {
			return nil, command.Usagef("--follow can only be combined with --until N, an absolute offset")
		}
	}
	if s.number < 0 {
		return nil, command.Usagef("--number %d: must be 0 or more", s.number)
	}
	s.remaining = s.number
	if s.number == 0 {
		s.remaining = -1
	}
	s.out = bufio.NewWriterSize(c.Out, 64<<10)
	if s.show, err = s.printer(cmd, c); err != nil {
		return nil, err
	}
	if s.share.enabled || s.share.reject {
		return s.shareOptions(cmd)
	}
	s.committed = s.committed || s.export != ""
	opts := []kgo.Opt{kgo.KeepControlRecords(), kgo.FetchMaxWait(500 * time.Millisecond), kgo.FetchIsolationLevel(isolation(s.committed))}
	if s.group == "" {
		return opts, nil
	}
	if len(s.partitions) > 0 {
		return nil, command.Usagef("--partitions and --group are mutually exclusive: the group assigns the partitions")
	}
	return append(opts,
		kgo.ConsumerGroup(s.group), kgo.DisableAutoCommit(),
		// Where nothing is committed the hook sees the offset -2, and puts the one that --offset means.
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.AdjustFetchOffsetsFn(s.adjust),
		kgo.OnPartitionsAssigned(func(_ context.Context, _ *kgo.Client, m map[string][]int32) { s.progress.Assign(m) }),
		kgo.OnPartitionsRevoked(func(_ context.Context, _ *kgo.Client, m map[string][]int32) { s.progress.revoke(m) }),
		kgo.OnPartitionsLost(func(_ context.Context, _ *kgo.Client, m map[string][]int32) { s.progress.lose(m) }),
	), nil
}

// form returns the function that writes a record with --format table, and checks the flags for it.
func (s *consuming) form(cmd *cobra.Command) (appendRecord, error) {
	given := cmd.Flags().Changed
	sh := shape{encoding: s.encoding}
	if given("null") {
		sh.null = &s.null
	}
	if !given("key-separator") && !given("delimiter") {
		form, err := parseLayout(s.layout, sh)
		if err != nil {
			return nil, command.Usagef("--layout %s: %v", s.layout, err)
		}
		return form, nil
	}
	if given("layout") {
		return nil, command.Usagef("-f cannot be combined with -K or -D")
	}
	separator, err := unescape("-K", s.separator)
	if err != nil {
		return nil, err
	}
	delimiter, err := unescape("-D", s.delimiter)
	if err != nil {
		return nil, err
	}
	if !given("key-separator") {
		return inOrder(sh.value, literal(delimiter)), nil
	}
	return inOrder(sh.key, literal(separator), sh.value, literal(delimiter)), nil
}

// adjust is called with the offsets that the group has committed for the partitions of this member.
func (s *consuming) adjust(_ context.Context, offsets map[string]map[int32]kgo.Offset) (map[string]map[int32]kgo.Offset, error) {
	for topic, partitions := range offsets {
		for p, o := range partitions {
			at := o.EpochOffset().Offset
			start, _ := s.start.Lookup(topic, p)
			if begin, known := s.begin[topic][p]; at < 0 && known {
				at = begin
				partitions[p] = kgo.NewOffset().At(at)
			} else if at >= 0 && at < start.Offset {
				at = start.Offset // the records before it were deleted
				partitions[p] = kgo.NewOffset().At(at)
			}
			s.progress.Begin(topic, p, max(at, 0))
		}
	}
	return offsets, nil
}

// consumeAll reads until the end, the number or the person says stop.
func (c *connection) consumeAll(ctx context.Context, s *consuming) (err error) {
	if s.group != "" {
		// Without a reader of the output (consume | head) the member leaves its group: asking for SIGPIPE makes a write fail
		// where it would end the process, and others would miss its partitions until its session ends.
		broken := make(chan os.Signal, 1)
		signal.Notify(broken, syscall.SIGPIPE)
		defer signal.Stop(broken)
	}
	defer func() {
		flushed := s.out.Flush()
		s.selection.reportUndecoded()
		if err = errors.Join(err, flushed); errors.Is(flushed, syscall.EPIPE) {
			err = nil // who read had enough
		}
	}()
	s.began = time.Now()
	watermarks := c.highWatermarks(ctx, s)
	lookup, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	topics, err := c.FindTopics(lookup, s.topics)
	if err != nil {
		return err
	}
	ends, err := c.endOffsets(lookup, s)
	if err = c.AllowPartial(err, "report its end offsets"); err != nil {
		return fmt.Errorf("cannot list the end offsets of %s: %s", strings.Join(s.topics, ", "), c.KafkaErrorText(err, ""))
	}
	if s.share.enabled {
		return c.consumeShared(ctx, s, topics, ends)
	}
	if s.begin, err = c.startOffsets(lookup, s, topics, ends); err != nil {
		return err
	}
	open := openTransactions(ends, watermarks)
	defer func() {
		if err == nil {
			c.warnOfOpenTransactions(s, open, ends)
			err = s.unservedError(topics)
		}
	}()
	if ends, err = c.bounds(lookup, s, ends); err != nil {
		return err
	}
	s.progress = NewProgress(ends)
	s.progress.committed = s.committed
	if s.group != "" {
		c.Kafka.AddConsumeTopics(s.topics...)
		return c.poll(ctx, s)
	}
	offsets := map[string]map[int32]kgo.Offset{}
	for topic, partitions := range s.begin {
		offsets[topic] = map[int32]kgo.Offset{}
		for p, at := range partitions {
			s.progress.Begin(topic, p, at)
			offsets[topic][p] = kgo.NewOffset().At(at)
		}
	}
	s.progress.Assign(nil)
	c.Kafka.AddConsumePartitions(offsets)
	return c.poll(ctx, s)
}

// unservedError names the first partition that was not read, with the cause. It returns nil if there is none.
func (s *consuming) unservedError(topics kadm.TopicDetails) error {
	for _, topic := range s.topics {
		for _, p := range topics[topic].Partitions.Sorted() {
			if s.unserved[partition{topic, p.Partition}] {
				return fmt.Errorf("%s not read; %s-%d: %s", client.Plural(len(s.unserved), "partition"), topic, p.Partition, client.WhyNoOffsets(p.Leader))
			}
		}
	}
	return nil
}

func isolation(committed bool) kgo.IsolationLevel {
	if committed {
		return kgo.ReadCommitted()
	}
	return kgo.ReadUncommitted()
}

// endOffsets returns the high watermarks, or with --read-committed the last stable offsets.
func (c *connection) endOffsets(ctx context.Context, s *consuming) (kadm.ListedOffsets, error) {
	if s.committed {
		return c.Admin.ListCommittedOffsets(ctx, s.topics...)
	}
	return c.Admin.ListEndOffsets(ctx, s.topics...)
}

// bounds returns where each partition is to be read to, which --until puts before its end, or with --follow behind it.
func (c *connection) bounds(ctx context.Context, s *consuming, ends kadm.ListedOffsets) (kadm.ListedOffsets, error) {
	if s.until == "" {
		return ends, nil
	}
	var timed kadm.ListedOffsets
	if s.to.Kind == client.AtTime {
		var err error
		timed, err = c.Admin.ListOffsetsAfterMilli(ctx, s.to.N, s.topics...)
		if err = c.AllowPartial(err, "look up the timestamp"); err != nil {
			return nil, err
		}
	}
	for topic, partitions := range ends {
		for p, end := range partitions {
			at, ok := timed.Lookup(topic, p)
			if _, wanted := s.begin[topic][p]; wanted && s.to.Kind == client.AtTime && !found(at, ok) {
				s.unserved[partition{topic, p}] = true // nothing of it is read
			}
			to := s.to.Resolve(0, end.Offset, at.Offset)
			if s.follow {
				to = s.to.N
			}
			end.Offset = to
			partitions[p] = end
		}
	}
	return ends, nil
}

// found reports whether a partition's leader has looked up a time. kadm has the end of the partition where no record is that late.
func found(at kadm.ListedOffset, ok bool) bool { return ok && at.Err == nil && at.Offset >= 0 }

// silence is how long nothing comes before a command that wants to end asks whether there is anything left.
const silence = 250 * time.Millisecond

// poll prints the records that arrive, and commits their offsets for a group.
func (c *connection) poll(ctx context.Context, s *consuming) error {
	if s.group != "" {
		defer c.Kafka.LeaveGroup()
	}
	endless := s.follow && s.until == ""
	progress, patience := time.Now(), silence
	s.joined = progress
	for s.remaining != 0 && (endless || !s.progress.AtEnd()) {
		wait, cancel := context.WithTimeout(ctx, patience)
		fetches := c.Kafka.PollFetches(wait)
		cancel()
		if err := c.readErrors(s, fetches); err != nil {
			return err
		}
		if err := c.correctTimestamps(ctx, fetches); err != nil {
			return err
		}
		shown, err := s.showAll(ctx, fetches)
		flushed := s.out.Flush()
		if flushed == nil && serde.IsLookupFailure(err) {
			err = errors.Join(err, c.commit(ctx, s.group, shown))
		}
		if err = errors.Join(err, flushed); err != nil {
			return err
		}
		if endless && s.group == "" && time.Since(s.joined) > joinEvery {
			c.joinPartitions(ctx, s)
			s.joined = time.Now()
		}
		if fetches.NumRecords() == 0 && !endless && ctx.Err() == nil {
			shown = s.progress.SkipGaps(ctx, c.Client)
			patience = min(2*patience, time.Second) // with --follow --until it may take long
		}
		err = c.commit(ctx, s.group, shown)
		if err != nil && !(endless && c.rejoins(s, err)) {
			return fmt.Errorf("cannot commit the offsets of group %s: %s", s.group, c.KafkaErrorText(err, ""))
		}
		if len(shown) > 0 {
			progress = time.Now()
			s.rejoining = s.rejoining && err != nil
		}
		limit := c.Timeout + 10*time.Second
		switch outside := s.progress.unassigned(); {
		case ctx.Err() != nil && s.follow:
			return nil // a person ended it: that is no failure
		case ctx.Err() != nil:
			return errors.New("interrupted before completion")
		case outside > limit && !(s.follow && s.rejoining):
			return fmt.Errorf("group %s assigned no partitions to this member within %v; 'chronik-server group describe %s' shows the other members",
				s.group, outside.Round(time.Second), text.ShellWord(s.group))
		}
		if until := c.ThrottledUntil(); until.After(progress) {
			progress = until
		}
		if !s.follow && s.remaining != 0 && !s.progress.AtEnd() && time.Since(progress) > limit {
			return fmt.Errorf("received no records for %v before reaching the end of %s; check 'chronik-server cluster status'",
				time.Since(progress).Round(time.Second), s.progress.Waiting())
		}
	}
	return nil
}

// readErrors returns why reading cannot go on, if that is so.
func (c *connection) readErrors(s *consuming, fetches kgo.Fetches) error {
	for _, e := range fetches.Errors() {
		var session *kgo.ErrGroupSession
		switch {
		case errors.As(e.Err, &session) && c.rejoins(s, session.Err):
		case errors.Is(e.Err, context.DeadlineExceeded) || errors.Is(e.Err, context.Canceled):
		case errors.Is(e.Err, kerr.InconsistentGroupProtocol):
			return fmt.Errorf("cannot read: %s; if %s is a share group, add --share", c.KafkaErrorText(e.Err, ""), s.group)
		case e.Topic == "":
			return fmt.Errorf("cannot read: %s", c.KafkaErrorText(e.Err, ""))
		default:
			return fmt.Errorf("cannot read %s-%d: %s", e.Topic, e.Partition, c.KafkaErrorText(e.Err, ""))
		}
	}
	return nil
}

// correctTimestamps also completes after an interrupt, because the records of the last poll are still printed.
func (c *connection) correctTimestamps(ctx context.Context, fetches kgo.Fetches) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), c.Timeout)
	defer cancel()
	return messages.CorrectPolledTimestamps(ctx, c.Kafka, fetches)
}

// rejoins reports whether the client library joins the group again by itself after an error, as it does when the coordinator restarts.
// It writes one note for the user, however many attempts that takes.
func (c *connection) rejoins(s *consuming, err error) bool {
	var ke *kerr.Error
	if errors.As(err, &ke) && !ke.Retriable && ke != kerr.UnknownMemberID && ke != kerr.IllegalGeneration {
		return false
	}
	if !s.rejoining {
		c.Notef("chronik-server: lost membership in group %s: %s; rejoining, so uncommitted records are printed again", s.group, c.KafkaErrorText(err, ""))
	}
	s.rejoining = true
	return true
}

// showAll prints the records of one poll and returns the offsets behind them.
func (s *consuming) showAll(ctx context.Context, fetches kgo.Fetches) (map[string]map[int32]kgo.EpochOffset, error) {
	shown := map[string]map[int32]kgo.EpochOffset{}
	for iter := fetches.RecordIter(); !iter.Done() && s.remaining != 0; {
		r := iter.Next()
		if past := s.progress.Advance(r.Topic, r.Partition, r.Offset); past && (!s.follow || s.until != "") {
			continue // it came after the command had begun, or lies behind --until
		}
		var matches, interrupted bool
		if !r.Attrs.IsControl() {
			matches, interrupted = s.selection.accept(ctx, r)
		}
		if interrupted {
			break
		}
		if err := s.selection.decoded.LookupFailure(); err != nil && !matches && !r.Attrs.IsControl() && s.group != "" {
			return shown, fmt.Errorf("cannot filter %s-%d@%d, so group %s stays before it: %w", r.Topic, r.Partition, r.Offset, s.group, err)
		}
		if matches {
			if err := s.show(r); err != nil {
				return shown, err
			}
			if s.remaining > 0 {
				s.remaining--
			}
		}
		if shown[r.Topic] == nil {
			shown[r.Topic] = map[int32]kgo.EpochOffset{}
		}
		shown[r.Topic][r.Partition] = kgo.EpochOffset{Epoch: r.LeaderEpoch, Offset: r.Offset + 1}
	}
	return shown, nil
}

// commit commits the offsets of a group. Those of printed records are committed even if the user has just stopped the command.
func (c *connection) commit(ctx context.Context, group string, offsets map[string]map[int32]kgo.EpochOffset) error {
	if group == "" || len(offsets) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), c.Timeout)
	defer cancel()
	var failed error
	c.Kafka.CommitOffsetsSync(ctx, offsets, func(_ *kgo.Client, _ *kmsg.OffsetCommitRequest, answer *kmsg.OffsetCommitResponse, err error) {
		failed = err
		for i := 0; err == nil && i < len(answer.Topics); i++ {
			for _, p := range answer.Topics[i].Partitions {
				failed = errors.Join(failed, kerr.ErrorForCode(p.ErrorCode))
			}
		}
	})
	return failed
}

// startOffsets returns where each partition is begun without a group.
func (c *connection) startOffsets(ctx context.Context, s *consuming, topics kadm.TopicDetails, ends kadm.ListedOffsets) (map[string]map[int32]int64, error) {
	starts, err := c.Admin.ListStartOffsets(ctx, s.topics...)
	if err = c.AllowPartial(err, "report its start offsets"); err != nil {
		return nil, err
	}
	s.start = starts
	var timed kadm.ListedOffsets
	if s.from.Kind == client.AtTime {
		timed, err = c.Admin.ListOffsetsAfterMilli(ctx, s.from.N, s.topics...)
		if err = c.AllowPartial(err, "look up the timestamp"); err != nil {
			return nil, err
		}
	}
	s.unserved = map[partition]bool{}
	begin := map[string]map[int32]int64{}
	for _, topic := range s.topics {
		for _, p := range s.partitions {
			if _, ok := topics[topic].Partitions[p]; !ok {
				return nil, command.NotFoundf("topic %s has no partition %d; it has %s", topic, p, client.Plural(len(topics[topic].Partitions), "partition"))
			}
		}
		begin[topic] = map[int32]int64{}
		for p := range topics[topic].Partitions {
			if len(s.partitions) > 0 && !slices.Contains(s.partitions, p) {
				continue
			}
			start, haveStart := starts.Lookup(topic, p)
			end, haveEnd := ends.Lookup(topic, p)
			if !haveStart || !haveEnd || start.Err != nil || end.Err != nil {
				s.unserved[partition{topic, p}] = true
				continue
			}
			at, ok := timed.Lookup(topic, p)
			if s.from.Kind == client.AtTime && !found(at, ok) {
				s.unserved[partition{topic, p}] = true
				continue
			}
			begin[topic][p] = s.from.Resolve(start.Offset, end.Offset, at.Offset)
		}
	}
	return begin, nil
}
