package console

import (
	"fmt"
	"slices"
	"time"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/groups"
	"github.com/chronik-stream/chronik/internal/console/monitor"
	"github.com/chronik-stream/chronik/internal/console/view"
)

// judgeGroup explains why a group lags.
func judgeGroup(d groups.Description, sampled *monitor.Group) verdict {
	say := func(tone, sentence string, details ...string) verdict { return verdict{tone, sentence, details} }
	outside, blocked := d.Notes(groups.PastEnd, groups.Diverged, groups.BeforeStart), d.Notes(groups.OpenTransaction)
	switch trend := sampled.Trend(); {
	case d.State == "NotReady":
		return say("warn", "The group is not ready.", "check that the source topics of its topology exist")
	case len(d.Partitions) == 0:
		return say("info", "The group has no committed offsets or assigned partitions.")
	case len(outside) > 0:
		return say("warn", "Some committed offsets are outside the log.", outside...)
	case d.Type == groups.Share && slices.ContainsFunc(d.Partitions, func(p groups.Partition) bool { return p.Committed == nil }):
		return say("warn", "Some partitions have no start offset.", "no member has fetched from them yet, or a node is down; check the overview")
	case slices.ContainsFunc(d.Partitions, func(p groups.Partition) bool { return p.Lag == nil }):
		return say("warn", "The lag of some partitions is unknown.", "they have no leader, or you may not describe their topic; check the overview")
	case !slices.ContainsFunc(d.Partitions, func(p groups.Partition) bool { return *p.Lag > 0 && p.Condition != groups.NoRecords }):
		return say("good", "The group has consumed every record.", d.Notes(groups.NoRecords)...)
	case len(d.Members) > 0 && d.Waiting != nil && d.Waiting.Full:
		return say("warn", "Too many records are failing.", d.Waiting.Notes()...)
	case d.Waiting != nil && d.Waiting.Records >= d.Lag:
		return say("good", "The group has consumed every record that is due.", d.Waiting.Notes()...)
	case len(d.Members) == 0 && sampled.Rate() == 0: // consumers that assign partitions themselves commit without joining
		return say("warn", "The group lags because no consumer is running.", "start the application, or delete the group if it is obsolete")
	case len(d.Members) > 0 && d.State != "Stable":
		return say("warn", "The group is rebalancing.", "if this persists, look for members that restart or exceed max.poll.interval.ms")
	case len(blocked) > 0:
		return say("warn", "The group has reached an open transaction.", blocked...)
	case d.Waiting != nil && sampled.DueGrows():
		return say("warn", "Records become due faster than the group settles them.",
			"if the overview reports dead letters that cannot be written, fix their topic", "otherwise "+bottleneck(d))
	case d.Waiting.Count() > 0: // they hold the start offset, so the trend and the age say little
		return say("info", fmt.Sprintf("The group has %s due or in flight.", client.Plural(int(d.Lag-d.Waiting.Records), "record")), d.Waiting.Notes()...)
	case sampled.Stalled() && d.Type == groups.Share:
		return say("warn", "The oldest records of the queue are not being settled.",
			"a start offset below links to such a record; a member may hold it, or the dead-letter topic may be unavailable")
	case sampled.Stalled() && !isFresh(d):
		return say("bad", "The group has members, but has stopped committing.",
			"a committed offset below links to the next record, which may be failing; an open transaction also blocks read_committed consumers")
	case d.LagSeconds != nil && *d.LagSeconds < groups.NormalLagSeconds:
		return say("good", "The group keeps up with its producers.")
	case len(sampled.History) < 2:
		return say("info", "The group lags. Its trend is not known yet.")
	case trend < 0:
		return say("info", fmt.Sprintf("The group is catching up, and needs about %s at this rate.", view.Seconds(float64(d.Lag)/-trend)))
	case trend > 0:
		return say("warn", "The lag grows because producers write faster than the group consumes.", bottleneck(d))
	}
	return say("info", "The group lags, and the lag is not changing.", bottleneck(d))
}

// isFresh reports whether the next record has just arrived. Until then, the lag may have been only a marker. A record
// that is dated in the future has the least possible age, which proves nothing.
func isFresh(d groups.Description) bool {
	return d.LagSeconds != nil && *d.LagSeconds > time.Millisecond.Seconds() && *d.LagSeconds < groups.NormalLagSeconds
}

// bottleneck names what limits a group with members.
func bottleneck(d groups.Description) string {
	worst := mostLagging(d.Partitions)
	switch share := float64(lagOf(worst)) / float64(d.Lag); {
	case d.Type == groups.Share:
		return "add consumers, which may outnumber the partitions; if they are idle, raise share.partition.max.record.locks"
	case len(d.Members) > 0 && worst.MemberID == "":
		return fmt.Sprintf("no member consumes %s-%d; check the subscriptions", worst.Topic, worst.Partition)
	case len(d.Partitions) > 1 && share >= 0.8:
		return fmt.Sprintf("partition %s-%d holds %.0f%% of the lag; look for a frequent key or a slow member", worst.Topic, worst.Partition, 100*share)
	case len(d.Members) < len(d.Partitions):
		return fmt.Sprintf("the group has %s for %s; add consumers, or check their quotas", client.Plural(len(d.Members), "member"), client.Plural(len(d.Partitions), "partition"))
	}
	return "every partition has its own member; speed up the processing, or add partitions and consumers"
}

func lagOf(p groups.Partition) int64 {
	if p.Lag == nil {
		return 0
	}
	return *p.Lag
}

func mostLagging(partitions []groups.Partition) (worst groups.Partition) {
	for _, p := range partitions {
		if lagOf(p) > lagOf(worst) {
			worst = p
		}
	}
	return worst
}
