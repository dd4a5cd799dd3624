package records

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/groups"
	"github.com/chronik-stream/chronik/internal/platform/text"
)

// shareBatch bounds the records of one fetch with --number.
const shareBatch = 500

// sharing has the flags and state of consume --share.
type sharing struct {
	enabled, reject bool
	failedAcks      chan error // holds the first failure since the last flush
}

// shareOptions checks the flags of consume --share and turns them into options of the client.
func (s *consuming) shareOptions(cmd *cobra.Command) ([]kgo.Opt, error) {
	given := cmd.Flags().Changed
	switch {
	case !s.share.enabled:
		return nil, command.Usagef("--reject needs --share")
	case s.group == "":
		return nil, command.Usagef("--share needs a group; add -g")
	case given("offset") || s.offset != "start" || s.until != "" || len(s.partitions) > 0:
		return nil, command.Usagef("--share cannot be combined with --offset, --until or --partitions: the broker selects the records; " +
			"move the group with 'chronik-server group reset --share'")
	case s.committed:
		return nil, command.Usagef("--share cannot be combined with --read-committed; "+
			"run 'chronik-server config set --group %s share.isolation.level=read_committed'", s.group)
	case s.selection.query.Filter != nil:
		return nil, command.Usagef("--share cannot be combined with --tombstones, --contains, --match or --where: the group would lose the other records")
	}
	s.share.failedAcks = make(chan error, 1)
	opts := []kgo.Opt{kgo.ShareGroup(s.group), kgo.FetchMaxWait(silence), kgo.ShareAckCallback(s.share.onAcks)}
	if s.number > 0 { // a record that is acquired but not printed uses up a delivery attempt
		opts = append(opts, kgo.ShareMaxRecords(int32(min(s.number, shareBatch))), kgo.ShareMaxRecordsStrict())
	}
	return opts, nil
}

func (s *sharing) onAcks(_ *kgo.Client, results kgo.ShareAckResults) {
	if err := results.Error(); err != nil {
		select {
		case s.failedAcks <- err:
		default:
		}
	}
}

func (c *connection) groupOps() groups.Client {
	return groups.Client{Kafka: c.Kafka, Admin: c.Admin, AllowPartial: c.AllowPartial}
}

// consumeShared reads as a member of a share group. Without --follow, it returns when the group has settled every
// record below ends that is due.
func (c *connection) consumeShared(ctx context.Context, s *consuming, topics kadm.TopicDetails, ends kadm.ListedOffsets) error {
	lookup, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	existed, err := c.groupOps().CheckShare(lookup, s.group)
	if err != nil {
		return err
	}
	if !s.follow {
		ends = c.shareEnds(lookup, s, ends)
	}
	c.Kafka.AddConsumeTopics(s.topics...)
	defer c.Kafka.LeaveGroup()
	printed, progress, checked := 0, time.Now(), time.Now()
	var notDue int64
	for {
		n, err := c.pollShared(ctx, s)
		printed += n
		if n > 0 || c.ThrottledUntil().After(time.Now()) {
			progress = time.Now()
		}
		switch {
		case err != nil, s.remaining == 0, ctx.Err() != nil && s.follow:
			return err
		case ctx.Err() != nil:
			return errors.New("interrupted before completion")
		case s.follow || time.Since(checked) < silence:
			continue
		}
		checked = time.Now()
		settled, waiting := c.settled(ctx, s, topics, ends)
		idle := time.Since(progress)
		stalled := idle > c.Timeout+10*time.Second
		if settled || stalled {
			for _, note := range waiting.Notes() {
				c.Notef("chronik-server: %s", note)
			}
		}
		if settled {
			notDue = waiting.Count()
			break
		}
		if stalled {
			return fmt.Errorf("received no records for %v, but the queue is not empty; other members may hold the rest; "+
				"check 'chronik-server group describe %s' and 'chronik-server cluster status'", idle.Round(time.Second), text.ShellWord(s.group))
		}
	}
	if !existed && printed == 0 && notDue == 0 {
		c.Notef("chronik-server: by default, a new share group starts at the end; to receive earlier records, run "+
			"'chronik-server group reset %s --topic %s --to-earliest --execute'", text.ShellWord(s.group), strings.Join(s.topics, " --topic "))
	}
	return nil
}

// shareEnds returns the last stable offsets instead of the high watermarks, unless the group is known to read past them.
func (c *connection) shareEnds(ctx context.Context, s *consuming, ends kadm.ListedOffsets) kadm.ListedOffsets {
	stable, err := c.Admin.ListCommittedOffsets(ctx, s.topics...)
	open := false
	stable.Each(func(o kadm.ListedOffset) { open = open || o.Offset < ends[o.Topic][o.Partition].Offset })
	if cmp.Or(err, stable.Error()) != nil || !open {
		return ends
	}
	level, _ := client.DescribeConfigs(ctx, c.Kafka, kmsg.ConfigResourceTypeGroupConfig, s.group, []string{"share.isolation.level"})
	if len(level) == 1 && level[0].Value != nil && strings.EqualFold(*level[0].Value, "read_uncommitted") {
		return ends
	}
	return stable
}

// pollShared prints the records of one poll and returns their number. It acknowledges them only after the output is
// flushed, and even if the user has just interrupted the command.
func (c *connection) pollShared(ctx context.Context, s *consuming) (int, error) {
	wait, cancel := context.WithTimeout(ctx, silence)
	defer cancel()
	fetches := c.Kafka.PollRecords(wait, int(min(s.remaining, shareBatch)))
	err := c.readErrors(s, fetches)
	if err == nil {
		err = c.correctTimestamps(ctx, fetches)
	}
	records, n := fetches.Records(), 0
	for ; err == nil && n < len(records); n++ {
		if _, interrupted := s.selection.accept(ctx, records[n]); interrupted { // there is no filter
			c.Kafka.MarkAcks(kgo.AckRelease, records[n:]...)
			break
		}
		err = s.show(records[n])
	}
	if err = cmp.Or(err, s.out.Flush()); err != nil || n == 0 {
		c.Kafka.MarkAcks(kgo.AckRelease)
		return 0, err
	}
	if s.remaining > 0 {
		s.remaining -= int64(n)
	}
	if err := c.acknowledge(context.WithoutCancel(ctx), &s.share); err != nil {
		err = fmt.Errorf("cannot acknowledge printed records, so group %s may receive them again: %s", s.group, c.KafkaErrorText(err, ""))
		if !s.follow || s.remaining == 0 {
			return n, err
		}
		c.Notef("chronik-server: %v", err)
	}
	return n, nil
}

func (c *connection) acknowledge(ctx context.Context, s *sharing) error {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	status := kgo.AckAccept
	if s.reject {
		status = kgo.AckReject
	}
	c.Kafka.MarkAcks(status)
	err := c.Kafka.FlushAcks(ctx)
	select {
	case err = <-s.failedAcks:
	default:
	}
	return err
}

// settled reports whether a share group is known to have reached ends, and describes the records below them that are not
// due yet.
func (c *connection) settled(ctx context.Context, s *consuming, topics kadm.TopicDetails, ends kadm.ListedOffsets) (bool, *groups.Waiting) {
	wanted := map[string]map[int32]int64{}
	for _, topic := range s.topics {
		wanted[topic] = map[int32]int64{}
		for p := range topics[topic].Partitions {
			if !found(ends.Lookup(topic, p)) {
				return false, nil
			}
			wanted[topic][p] = ends[topic][p].Offset
		}
	}
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	return c.groupOps().ShareCaughtUp(ctx, s.group, wanted)
}
