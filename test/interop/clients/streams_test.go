package clients

import (
	"context"
	"fmt"
	"maps"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/test/harness/kafka"
	"github.com/chronik-stream/chronik/test/harness/proctest"
)

// TestStreams runs java/streams/WordIndex.java with processing.guarantee=at_least_once, twice, until one of the two is killed: every word has all its lines.
func TestStreams(t *testing.T) {
	t.Parallel()
	ctx := patient(t)
	cl := proctest.Run(t, proctest.Config{Nodes: 3})
	createTopic(ctx, t, cl.Bootstrap(), "lines", nil)
	createTopic(ctx, t, cl.Bootstrap(), "index", nil)
	settings := func() []string {
		return []string{
			"bootstrap.servers=" + strings.Join(cl.Bootstrap(), ","), "application.id=words", "state.dir=" + t.TempDir(),
			"commit.interval.ms=100", "session.timeout.ms=6000", "heartbeat.interval.ms=500",
		}
	}
	w := indexed{want: map[string]string{}}

	first := startProgram(t, kafka.Streams, "WordIndex", settings()...)
	w.write(ctx, t, cl.Bootstrap())
	w.await(ctx, t, cl.Bootstrap())
	second := startProgram(t, kafka.Streams, "WordIndex", settings()...)
	awaitWorking(ctx, t, cl.Bootstrap(), "words", 2)
	w.write(ctx, t, cl.Bootstrap())
	first.Kill9()
	w.write(ctx, t, cl.Bootstrap())
	w.await(ctx, t, cl.Bootstrap()) // for which the other one reads the changelog

	_ = second.Stop() // the JVM's exit code reports the signal
	checkCommitted(ctx, t, cl, "words", "lines", w.lines)
}

// indexed are the lines that were written, and what WordIndex makes of them.
type indexed struct {
	lines int
	want  map[string]string // the numbers of a word's lines
}

// write adds lines of one or two words.
func (w *indexed) write(ctx context.Context, t *testing.T, bootstrap []string) {
	t.Helper()
	k, err := kgo.NewClient(kgo.SeedBrokers(bootstrap...), kgo.DefaultProduceTopic("lines"))
	if err != nil {
		t.Fatal(err)
	}
	defer k.Close()
	var rs []*kgo.Record
	for range 300 {
		number := strconv.Itoa(w.lines)
		words := []string{fmt.Sprintf("word-%d", w.lines%10), fmt.Sprintf("word-%d", 10+w.lines%17)}[:1+w.lines%2]
		for _, word := range words {
			w.want[word] = strings.TrimSpace(w.want[word] + " " + number)
		}
		rs = append(rs, kgo.KeyStringRecord(number, strings.Join(words, " ")))
		w.lines++
	}
	if err := k.ProduceSync(ctx, rs...).FirstErr(); err != nil {
		t.Fatal(err)
	}
}

// await reads the index until the last value of every word is right.
func (w *indexed) await(ctx context.Context, t *testing.T, bootstrap []string) {
	t.Helper()
	k, err := kgo.NewClient(kgo.SeedBrokers(bootstrap...), kgo.ConsumeTopics("index"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	if err != nil {
		t.Fatal(err)
	}
	defer k.Close()
	got := map[string]string{}
	for !maps.Equal(got, w.want) {
		fs := k.PollFetches(ctx)
		if ctx.Err() != nil {
			for word, want := range w.want {
				if got[word] != want {
					t.Errorf("%s is in %s, want %s", word, got[word], want)
				}
			}
			t.FailNow()
		}
		fs.EachRecord(func(r *kgo.Record) { got[string(r.Key)] = string(r.Value) })
	}
}

// awaitWorking waits until a group has so many members, and each of them partitions, as far as there are any.
func awaitWorking(ctx context.Context, t *testing.T, bootstrap []string, group string, members int) {
	t.Helper()
	k, err := kgo.NewClient(kgo.SeedBrokers(bootstrap...))
	if err != nil {
		t.Fatal(err)
	}
	defer k.Close()
	for {
		groups, err := kadm.NewClient(k).DescribeGroups(ctx, group)
		working, assigned := 0, 0
		for _, m := range groups[group].Members {
			mine := 0
			if a, ok := m.Assigned.AsConsumer(); ok {
				for _, topic := range a.Topics {
					mine += len(topic.Partitions)
				}
			}
			if mine > 0 {
				working++
			}
			assigned += mine
		}
		if len(groups[group].Members) == members && assigned > 0 && working == min(members, assigned) && groups[group].State == "Stable" {
			return
		}
		if ctx.Err() != nil {
			t.Fatalf("%d members of %s have partitions, want %d (%v): %+v", working, group, members, err, groups[group])
		}
		time.Sleep(20 * time.Millisecond)
	}
}
