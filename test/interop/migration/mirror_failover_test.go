//go:build migration && linux

package migration

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/testutil/wait"
	"github.com/chronik-stream/chronik/test/harness/proctest"
	"github.com/chronik-stream/chronik/test/harness/proctest/python"
)

// The source is lost with records that clients have written and read, but that the mirror lacks. Producers then skip
// sequence numbers, and consumers are beyond the end of the copy.
func TestMirrorFailover(t *testing.T) {
	forEachSource(t, func(t *testing.T, m *mirrored) {
		m.source.workload("").create(events, 1)
		m.create()
		s := startSurvivors(m.source)
		s.advance(m.source)
		s.awaitCommits(m.source)
		s.advance(m.destination)
		m.run("pause")
		s.advance(m.source)

		// No connection is refused in between, so the clients reach the wrong cluster at their coordinators' addresses.
		t.Log(m.run("failover", "--yes"))
		m.source.stop(syscall.SIGKILL)
		forward(t, m.source.nodes[0].Addr, func() string { return m.destination.nodes[1].Addr })
		s.advance(m.destination)
		s.advance(m.destination)
		s.awaitCommits(m.destination)
		s.expectOrder(m.destination)
	})
}

// forward passes the connections for one address on to another, as a DNS record would. It returns the first address.
func forward(t *testing.T, from string, to func() string) string {
	l, err := net.Listen("tcp", from)
	check(t, err)
	t.Cleanup(func() { l.Close() })
	pipe := func(a, b net.Conn) {
		_, _ = io.Copy(a, b)
		a.Close()
		b.Close()
	}
	go func() {
		for client, err := l.Accept(); err == nil; client, err = l.Accept() {
			if server, err := net.Dial("tcp", to()); err != nil {
				client.Close()
			} else {
				go pipe(client, server)
				go pipe(server, client)
			}
		}
	}()
	return l.Addr().String()
}

// survivors are clients that are never restarted. Each producer writes "NAME NUMBER" to events, and each consumer has
// its own group.
type survivors struct {
	t         *testing.T
	processes []*proctest.Process
	groups    []string

	mu       sync.Mutex
	consumed map[string]bool // "GROUP VALUE"
}

var producerNames = []string{"java", "librdkafka", "franz"}

func startSurvivors(c *cluster) *survivors {
	s := &survivors{t: c.t, consumed: map[string]bool{}}
	addr, protocols := c.nodes[0].Addr, []string{"classic"}
	if c.release.hasNewGroups() {
		protocols = append(protocols, "consumer")
	}
	s.start("java", "", application(c.t, "Endless", append([]string{addr, events}, protocols...)...))
	for _, protocol := range protocols {
		s.groups = append(s.groups, "java-"+protocol, "librdkafka-"+protocol, "franz-"+protocol)
		consumer, err := python.Command(c.ctx, "../clients/python/requirements.txt", "../clients/python/group_member.py", events, "bootstrap.servers="+addr,
			"group.id=librdkafka-"+protocol, "group.protocol="+protocol, "auto.offset.reset=earliest", "enable.metrics.push=false")
		check(c.t, err)
		_, err = consumer.StdinPipe() // it runs while its input is open
		check(c.t, err)
		s.start("librdkafka-"+protocol, "librdkafka-"+protocol+" ", consumer)
		s.startFranzConsumer(c, protocol)
	}

	kcat := exec.Command("kcat", "-b", addr, "-E", "-X", "enable.idempotence=true", "-P", "-t", events)
	lines, err := kcat.StdinPipe()
	check(c.t, err)
	s.start("kcat", "", kcat)
	producer, n := c.client(kgo.DefaultProduceTopic(events)), 0
	var failure atomic.Pointer[error]
	repeat(c.t, func() {
		if err := failure.Swap(nil); err != nil && c.ctx.Err() == nil {
			c.t.Errorf("franz-go's producer: %v", *err)
		}
		n++
		fmt.Fprintf(lines, "librdkafka %0200d\n", n) // long, to fill kcat's buffer
		producer.Produce(c.ctx, kgo.StringRecord(fmt.Sprint("franz ", n)), func(_ *kgo.Record, err error) {
			if err != nil {
				failure.Store(&err)
			}
		})
	})
	return s
}

// start runs a client. Its output lines, with a prefix, are consumed records.
func (s *survivors) start(name, prefix string, cmd *exec.Cmd) {
	cmd.Stdout = &lineWriter{line: func(line string) { s.add(prefix + line) }}
	s.processes = append(s.processes, proctest.Start(s.t, name, cmd))
}

func (s *survivors) startFranzConsumer(c *cluster, protocol string) {
	group := "franz-" + protocol
	opts := []kgo.Opt{kgo.ConsumerGroup(group), kgo.ConsumeTopics(events)}
	if protocol == "consumer" {
		opts = append(opts, kgo.ServerSideBalancer())
	}
	k := c.client(opts...)
	repeat(c.t, func() {
		fetches := k.PollFetches(c.ctx)
		if err := fetches.Err(); err != nil && c.ctx.Err() == nil {
			c.t.Logf("%s: %v", group, err) // the library reports data loss and lost sessions, and continues
		}
		fetches.EachRecord(func(r *kgo.Record) { s.add(group + " " + string(r.Value)) })
	})
}

func (s *survivors) add(consumed string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.consumed[consumed] = true
}

// await waits for a condition while all clients run.
func (s *survivors) await(what string, condition func() error) {
	s.t.Helper()
	wait.For(s.t, what, func() error {
		for _, p := range s.processes {
			if !p.Running() {
				s.t.Fatalf("%s has exited", strings.TrimSuffix(filepath.Base(p.LogFile), ".log"))
			}
		}
		return condition()
	})
}

// read returns the values of events, and their numbers by producer.
func (s *survivors) read(c *cluster) (values []string, numbers map[string][]int) {
	w := c.workload("")
	defer w.k.Close()
	var records []*kgo.Record
	s.await("the events", func() (err error) {
		records, err = w.read(events, kgo.ReadUncommitted())
		return err
	})
	numbers = map[string][]int{}
	for _, r := range records {
		name, text, _ := strings.Cut(string(r.Value), " ")
		n, err := strconv.Atoi(text)
		check(s.t, err)
		values, numbers[name] = append(values, string(r.Value)), append(numbers[name], n)
	}
	return values, numbers
}

// advance waits until a cluster has new records of every producer, and every consumer has read all its records.
func (s *survivors) advance(c *cluster) {
	s.t.Helper()
	values, before := s.read(c)
	s.await("every producer", func() (err error) {
		var now map[string][]int
		values, now = s.read(c)
		for _, name := range producerNames {
			if len(now[name]) < len(before[name])+50 {
				err = errors.Join(err, fmt.Errorf("%s has %d records, and had %d", name, len(now[name]), len(before[name])))
			}
		}
		return err
	})
	s.await("every consumer", func() (err error) {
		s.mu.Lock()
		defer s.mu.Unlock()
		for _, group := range s.groups {
			for offset, value := range values {
				if !s.consumed[group+" "+value] {
					err = errors.Join(err, fmt.Errorf("%s has not read offset %d of %d", group, offset, len(values)))
					break
				}
			}
		}
		return err
	})
	s.t.Logf("%d consumers have read %d records", len(s.groups), len(values))
}

// awaitCommits waits until every group has committed the records that a cluster has now.
func (s *survivors) awaitCommits(c *cluster) {
	s.t.Helper()
	values, _ := s.read(c)
	w := c.workload("")
	defer w.k.Close()
	for _, group := range s.groups {
		s.await("a commit of "+group, func() error {
			if offsets, err := w.adm.FetchOffsets(c.ctx, group); offsets[events][0].At < int64(len(values)) {
				return fmt.Errorf("offsets %v, error %v", offsets, err)
			}
			return nil
		})
	}
}

// expectOrder checks that each producer's numbers rise, and lack only one range: the records that were not mirrored.
func (s *survivors) expectOrder(c *cluster) {
	s.t.Helper()
	_, numbers := s.read(c)
	for name, list := range numbers {
		var jumps []string
		for i, n := range list[1:] {
			if n <= list[i] {
				s.t.Errorf("%s wrote %d after %d", name, n, list[i])
			} else if n > list[i]+1 {
				jumps = append(jumps, fmt.Sprint(list[i], " to ", n))
			}
		}
		if len(jumps) != 1 {
			s.t.Errorf("the numbers of %s jump from %v, want one jump", name, jumps)
		}
	}
}

// lineWriter passes on each complete line.
type lineWriter struct {
	line func(string)
	rest string
}

func (w *lineWriter) Write(p []byte) (int, error) {
	lines := strings.Split(w.rest+string(p), "\n")
	for _, line := range lines[:len(lines)-1] {
		w.line(line)
	}
	w.rest = lines[len(lines)-1]
	return len(p), nil
}
