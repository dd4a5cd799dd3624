//go:build migration && linux

package migration

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/chronik-stream/chronik/test/harness/proctest"
	"github.com/chronik-stream/chronik/test/harness/proctest/python"
)

// sessionTimeout is how long the groups of a cluster wait for clients that have left it.
const sessionTimeout = 15 * time.Second

// applications authenticate as the user app. Each library has an idempotent producer of all input topics, and a
// consumer group of all topics. A share group works on the queue. Only the pipeline is ever restarted.
type applications struct {
	t         *testing.T
	bootstrap string
	target    atomic.Pointer[string] // of the bootstrap address
	schema    atomic.Pointer[schema]
	processes []*proctest.Process
	libraries []string

	feeders      []func() // stop the producers' input
	closers      []func()
	stopPipeline func()

	mu     sync.Mutex
	events map[string][]message // "sent", "acked", "worked" and "LIBRARY consumed"
}

func newApplications(s *site, first *schema) *applications {
	a := &applications{t: s.t, events: map[string][]message{}}
	a.schema.Store(first)
	a.target.Store(&s.appsAddr)
	a.bootstrap = forward(s.t, "127.0.0.1:0", func() string { return *a.target.Load() })
	s.t.Cleanup(a.stop)
	return a
}

func startApplications(s *site, first *schema) *applications {
	a := newApplications(s, first)
	common := []string{
		strings.Join(allTopics, ","), "bootstrap.servers=" + a.bootstrap, "security.protocol=SASL_PLAINTEXT", "sasl.mechanism=SCRAM-SHA-512",
		"enable.metrics.push=false", "enable.idempotence=true", "delivery.timeout.ms=600000",
		"auto.offset.reset=earliest", "isolation.level=read_committed", fmt.Sprint("session.timeout.ms=", sessionTimeout.Milliseconds()),
	}
	a.startPiped("java", application(a.t, "Piped", append(common, "group.id=java", "max.block.ms=600000",
		fmt.Sprintf(`sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="app" password=%q;`, password))...))
	librdkafka, err := python.Command(s.ctx, "../clients/python/requirements.txt", slices.Concat(
		[]string{"../clients/python/piped.py"}, common, []string{"group.id=librdkafka", "sasl.username=app", "sasl.password=" + password})...)
	check(a.t, err)
	a.startPiped("librdkafka", librdkafka)
	a.startFranz()
	a.startPipeline(s)
	return a
}

// redirect changes the target of the bootstrap address, and restarts the pipeline.
func (a *applications) redirect(s *site) {
	a.stopPipeline()
	a.target.Store(&s.appsAddr)
	a.startPipeline(s)
}

func (a *applications) stopFeeding() {
	for _, stop := range a.feeders {
		stop()
	}
}

// stop closes the franz-go clients.
func (a *applications) stop() {
	a.stopFeeding()
	for _, closeClient := range a.closers {
		closeClient()
	}
}

func (a *applications) note(event string, m message) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if m.value != draft {
		a.events[event] = append(a.events[event], m)
	}
}

func (a *applications) all(event string) []message {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.Clone(a.events[event])
}

// encode returns a value in the current schema.
func (a *applications) encode(text string) []byte {
	s := a.schema.Load()
	header, _ := new(sr.ConfluentHeader).AppendEncode(nil, s.id, nil) // it never fails
	value, err := s.avro.AppendEncode(header, map[string]string{s.field: s.field + " " + text})
	if err != nil {
		a.t.Error(err)
	}
	return value
}

// feed passes two values per second to a library's producer, for each input topic.
func (a *applications) feed(library string, produce func(topic, key string, value []byte)) {
	number := 0
	a.libraries = append(a.libraries, library)
	a.feeders = append(a.feeders, repeat(a.t, func() {
		number++
		key := fmt.Sprint(library, "-", a.schema.Load().field, "-", number)
		value := a.encode(key)
		produce(balances, key, []byte(draft))
		for _, topic := range inputTopics {
			a.note("sent", message{topic, string(value)})
			produce(topic, key, value)
		}
		time.Sleep(500 * time.Millisecond)
	}))
}

// startPiped runs java/Piped.java or its Python equivalent.
func (a *applications) startPiped(library string, cmd *exec.Cmd) {
	input, err := cmd.StdinPipe()
	check(a.t, err)
	context.AfterFunc(a.t.Context(), func() { input.Close() }) // a write may be blocked
	cmd.Stdout = &lineWriter{line: func(line string) {
		var event, topic string
		var value []byte
		_, err := fmt.Sscanf(line, "%s %s %x", &event, &topic, &value)
		switch {
		case err != nil:
			a.t.Errorf("%s printed %q: %v", library, line, err)
		case event == "acked":
			a.note(event, message{topic, string(value)})
		default:
			a.note(library+" consumed", message{topic, string(value)})
		}
	}}
	a.processes = append(a.processes, proctest.Start(a.t, library, cmd))
	a.feed(library, func(topic, key string, value []byte) { fmt.Fprintln(input, topic, key, hex.EncodeToString(value)) })
}

func franzOptions(addr string, opts ...kgo.Opt) []kgo.Opt {
	return append(opts, kgo.SeedBrokers(addr), kgo.SASL(scram.Auth{User: "app", Pass: password}.AsSha512Mechanism()),
		kgo.DisableClientMetrics(), kgo.FetchMaxWait(500*time.Millisecond),
		kgo.AlwaysRetryEOF()) // the bootstrap address accepts and closes connections while its target is down
}

func (a *applications) startFranz() {
	consume := func(event string, opts ...kgo.Opt) *kgo.Client {
		k, err := kgo.NewClient(franzOptions(a.bootstrap, opts...)...)
		check(a.t, err)
		stop := a.loop(func(ctx context.Context) {
			fetches := k.PollFetches(ctx)
			if err := fetches.Err(); err != nil && ctx.Err() == nil && !errors.As(err, new(*kgo.ErrGroupSession)) {
				a.t.Logf("%s: %v", event, err) // the library reports data loss, and continues
			}
			fetches.EachRecord(func(r *kgo.Record) { a.note(event, message{r.Topic, string(r.Value)}) })
		})
		a.closers = append(a.closers, stop, k.Close)
		return k
	}
	consume("worked", kgo.ShareGroup("workers"), kgo.ConsumeTopics(jobs))
	k := consume("franz consumed", kgo.ConsumerGroup("franz"), kgo.ConsumeTopics(allTopics...),
		kgo.SessionTimeout(sessionTimeout), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	a.feed("franz", func(topic, key string, value []byte) {
		k.Produce(context.Background(), &kgo.Record{Topic: topic, Key: []byte(key), Value: value}, func(_ *kgo.Record, err error) {
			if err == nil {
				a.note("acked", message{topic, string(value)})
			} else if !errors.Is(err, kgo.ErrClientClosed) {
				a.t.Errorf("franz-go's producer: %v", err)
			}
		})
	})
}

// loop repeats work until it is stopped.
func (a *applications) loop(work func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(a.t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		for ctx.Err() == nil {
			work(ctx)
		}
	})
	return func() {
		cancel()
		running.Wait()
	}
}

// startPipeline writes a receipt for each payment, in a transaction with its offset. It restarts after an error.
func (a *applications) startPipeline(s *site) {
	a.stopPipeline = a.loop(func(ctx context.Context) {
		if err := runPipeline(ctx, s.appsAddr); ctx.Err() == nil {
			a.t.Logf("the pipeline at %s: %v", s.name, err)
			time.Sleep(time.Second)
		}
	})
	a.closers = append(a.closers, a.stopPipeline)
}

func runPipeline(ctx context.Context, addr string) error {
	session, err := kgo.NewGroupTransactSession(franzOptions(addr, kgo.WithContext(ctx), kgo.ConsumerGroup("pipeline"), kgo.ConsumeTopics(payments),
		kgo.TransactionalID("pipeline"), kgo.TransactionTimeout(sessionTimeout), kgo.SessionTimeout(sessionTimeout),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()))...)
	if err != nil {
		return err
	}
	closeSession := sync.OnceFunc(session.Close)
	defer closeSession()
	context.AfterFunc(ctx, closeSession) // only Close interrupts a batch that is in flight
	for {
		fetches := session.PollFetches(ctx)
		if err := cmp.Or(fetches.Err(), session.Begin()); err != nil {
			return err
		}
		var results []*kgo.Record
		for r := range fetches.RecordsAll() {
			results = append(results, &kgo.Record{Topic: receipts, Key: r.Key, Value: r.Value})
		}
		if err := session.ProduceSync(ctx, results...).FirstErr(); err != nil {
			return err
		}
		if _, err := session.End(ctx, kgo.TryCommit); err != nil {
			return err
		}
	}
}

// await waits for a condition while all processes run.
func (a *applications) await(what string, condition func() error) {
	a.t.Helper()
	await(a.t, what, func() error {
		if i := slices.IndexFunc(a.processes, func(p *proctest.Process) bool { return !p.Running() }); i >= 0 {
			a.t.Fatalf("%s has exited", a.libraries[i])
		}
		return condition()
	})
}

// advance waits until all producers and consumers have passed some new records.
func (a *applications) advance() {
	a.t.Helper()
	a.awaitConsumers(a.awaitWrites())
}

// awaitWrites waits until all records that were sent so far, and some new ones, are acknowledged. It returns the new ones.
func (a *applications) awaitWrites() (written []message) {
	a.t.Helper()
	before := len(a.all("sent"))
	a.await("new records", func() error {
		written = a.all("sent")[before:]
		if len(written) < 5*len(inputTopics)*len(a.libraries) {
			return fmt.Errorf("only %d were sent", len(written))
		}
		return nil
	})
	sent := a.all("sent")
	a.await("the producers", func() error { return absent("are not acknowledged", sent, a.all("acked")) })
	return written
}

func (a *applications) awaitConsumers(messages []message) {
	a.t.Helper()
	for _, library := range a.libraries {
		a.await("the consumer of "+library, func() error { return absent("are not consumed", messages, a.all(library+" consumed")) })
	}
	queued := slices.DeleteFunc(slices.Clone(messages), func(m message) bool { return m.topic != jobs })
	a.await("the share group", func() error { return absent("are not delivered", queued, a.all("worked")) })
}

// awaitReceipts waits until a cluster has a receipt for each payment that it has now.
func (a *applications) awaitReceipts(s *site) {
	a.t.Helper()
	var inputs []stored
	a.await("the payments", func() (err error) {
		inputs, err = s.read(payments, kgo.ReadCommitted())
		return err
	})
	wanted := messagesOf(inputs)
	for i := range wanted {
		wanted[i].topic = receipts
	}
	a.await("the receipts at "+s.name, func() error {
		results, err := s.read(receipts, kgo.ReadCommitted())
		return cmp.Or(err, absent("are missing", wanted, messagesOf(results)))
	})
}
