package admin

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/platform/text"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

const (
	barWidth = 10
	// rateWindow is the time over which the copy rate is averaged.
	rateWindow = 15 * time.Second
	// logProgressEvery is the interval between two lines of progress without a terminal.
	logProgressEvery = 10 * time.Second
	// eraseLine returns the cursor to an empty line. The other two switch line wrapping, which would defeat that.
	eraseLine, noWrap, wrap = "\r\x1b[K", "\x1b[?7l", "\x1b[?7h"
)

// progressBar shows how far the balancer's moves have come. It redraws one line on a terminal, and otherwise logs a
// line from time to time. Each new reason for waiting gets its own line.
type progressBar struct {
	out      io.Writer
	terminal bool

	work       *clusterv1.BalanceStatus_Work // as of the last update
	partitions int32                         // the most that have remained
	samples    []copySample                  // within rateWindow, the newest last
	reasons    []string
	rate       int64 // the configured one
	logged     time.Time
}

type copySample struct {
	at     time.Time
	copied int64
}

func newProgressBar(out io.Writer, terminal bool) *progressBar {
	return &progressBar{out: out, terminal: terminal, rate: -1}
}

func (b *progressBar) update(work *clusterv1.BalanceStatus_Work, rate int64, now time.Time) {
	if rate != b.rate && work.GetBytes() > 0 {
		b.rate = rate
		b.println(describeRate(rate))
	}
	b.explain(work.GetWaiting())
	line := "planning"
	if !work.GetPlanning() {
		b.record(work, now)
		line = b.line()
	}
	switch {
	case b.terminal:
		fmt.Fprint(b.out, eraseLine+noWrap+line+wrap)
	case now.Sub(b.logged) >= logProgressEvery && !work.GetPlanning():
		b.logged = now
		b.println(line)
	}
}

// record counts the bytes by which the remaining work has shrunk. It grows too, with new records and new plans.
func (b *progressBar) record(work *clusterv1.BalanceStatus_Work, now time.Time) {
	sample := copySample{at: now}
	if b.work != nil {
		sample.copied = b.samples[len(b.samples)-1].copied + max(0, b.work.GetBytes()-work.GetBytes())
	}
	b.samples = append(slices.DeleteFunc(b.samples, func(s copySample) bool { return now.Sub(s.at) > rateWindow }), sample)
	b.work, b.partitions = work, max(b.partitions, work.GetPartitions())
}

func (b *progressBar) line() string {
	first, last := b.samples[0], b.samples[len(b.samples)-1]
	total, share := last.copied+b.work.GetBytes(), 1.0
	if total > 0 {
		share = float64(last.copied) / float64(total)
	} else if b.partitions > 0 {
		share = 1 - float64(b.work.GetPartitions())/float64(b.partitions)
	}
	filled := int(share * barWidth)
	line := "[" + strings.Repeat("#", filled) + strings.Repeat(".", barWidth-filled) + "] "
	remaining := client.Plural(b.work.GetPartitions(), "partition") + " to go"
	if total == 0 { // the sizes in an offline directory are unknown
		return line + remaining
	}
	line += text.FormatBytes(last.copied) + " of " + text.FormatBytes(total)
	if last.copied > first.copied {
		rate := float64(last.copied-first.copied) / last.at.Sub(first.at).Seconds()
		line += fmt.Sprintf(", %s/s", text.FormatBytes(int64(rate)))
		if left := float64(b.work.GetBytes()) / rate; left < (1000 * time.Hour).Seconds() {
			line += fmt.Sprintf(", %v left", time.Duration(left+0.5)*time.Second)
		}
	}
	return line + ", " + remaining
}

// explain prints the reasons for waiting that are new.
func (b *progressBar) explain(reasons []string) {
	for _, why := range reasons {
		if !slices.Contains(b.reasons, why) {
			b.println("waiting: " + text.Printable(why))
		}
	}
	b.reasons = reasons
}

func (b *progressBar) println(line string) {
	b.clear()
	fmt.Fprintln(b.out, line)
}

func (b *progressBar) clear() {
	if b.terminal {
		fmt.Fprint(b.out, eraseLine)
	}
}

// summary describes the remaining work, and why it is waiting.
func (b *progressBar) summary() string {
	return strings.Join(append([]string{describeWork(b.work)}, b.reasons...), "; ")
}

func describeWork(work *clusterv1.BalanceStatus_Work) string {
	if work == nil || work.GetPlanning() {
		return "planning"
	}
	counts := fmt.Sprintf("%s to go, %d in progress", client.Plural(work.GetPartitions(), "partition"), work.GetInProgress())
	if work.GetBytes() == 0 {
		return counts
	}
	return counts + ", " + text.FormatBytes(work.GetBytes()) + " to copy"
}

func describeRate(rate int64) string {
	if rate == 0 {
		return "copy rate: adapts to each node's disk (replica.copy.rate=0)"
	}
	return fmt.Sprintf("copy rate: at most %s/s per node (replica.copy.rate=%d)", text.FormatBytes(rate), rate)
}
