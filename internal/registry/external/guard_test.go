package external

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/registry/state"
	"github.com/chronik-stream/chronik/internal/schema/schemalog"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// leader is a Source in which offset i has version 1 of subjects[i], with the ID i+1. The prefix "-" means a tombstone.
type leader struct {
	subjects []string
	corrupt  map[int64]bool
	failure  error // of each read
	paused   bool
	content  string // replaces the members of each value besides its ID
	keyTail  string // further members of each key
}

func (l *leader) LogEnd(ctx context.Context, _ *metadata.Topic, _ *metadata.Partition) (int64, error) {
	if l.paused {
		<-ctx.Done()
	}
	return int64(len(l.subjects)), ctx.Err()
}

func (l *leader) Read(_ context.Context, _ *metadata.Topic, _ *metadata.Partition, from int64) ([]record.Batch, int64, error) {
	if l.failure != nil {
		return nil, 0, l.failure
	}
	if l.corrupt[from] {
		return nil, from + 1, nil
	}
	b := record.NewBuilder()
	b.BaseOffset = from
	subject, isTombstone := strings.CutPrefix(l.subjects[from], "-")
	key := fmt.Appendf(nil, `{"keytype":"SCHEMA","subject":%q,"version":1%s}`, subject, l.keyTail)
	value := fmt.Appendf(nil, `{"id":%d,%s}`, from+1, cmp.Or(l.content, `"schema":"\"int\""`))
	if isTombstone {
		value = nil
	}
	b.Add(0, key, value)
	batch, err := b.Build()
	return []record.Batch{batch}, from + 1, err
}

// watch returns a guard that has read a source, and the topic that it watches.
func watch(t *testing.T, source Source, current *state.State) (*Guard, *metadata.Topic) {
	const name = "_schemas"
	id := metadata.ID{1}
	img, _ := metadata.Empty().Apply(1, []*metadata.Record{
		metadata.BrokerRecord(&metadata.Broker{ID: 1, Epoch: 1}),
		metadata.TopicRecord(id, name),
		metadata.PartitionRecord(id, &metadata.Partition{Leader: 1, Replicas: []int32{1}, ISR: []int32{1}, Directories: []metadata.ID{{2}}}),
	})
	g := New(Options{
		Topic: name, MaxBytes: 1 << 20, Listens: true, Source: source, Logger: slog.New(slog.DiscardHandler),
		Served: func() *state.State { return current },
	})
	g.OnImage(img, nil)
	g.poll(t.Context(), img.TopicByName(name))
	return g, img.TopicByName(name)
}

// registryWith returns a state with one version, which has the ID 1.
func registryWith(t *testing.T, subject, text string) *state.State {
	t.Helper()
	empty := state.Empty("")
	r, err := empty.Prepare(t.Context(), &state.Submission{Subject: subject, Content: state.Content{Text: text}})
	if err != nil {
		t.Fatal(err)
	}
	_, _, records, err := r.Commit(empty, 0)
	if err != nil {
		t.Fatal(err)
	}
	current, err := empty.Apply(records...)
	if err != nil {
		t.Fatal(err)
	}
	return current
}

func TestAnAliasWaitsForTheCopyOfItsTarget(t *testing.T) {
	for local, waits := range map[string]bool{"unrelated": true, "alias": false} { // a copy sets no alias that hides a version
		current := registryWith(t, local, `"long"`)
		g, _ := watch(t, &leader{subjects: []string{"-unused", "target"}}, current)
		g.replay.log.Apply(schemalog.Record{Key: []byte(`{"keytype":"CONFIG","subject":"alias"}`), Value: []byte(`{"alias":"target"}`)})
		g.findings.outdated = true
		if _, err := g.Admit(t.Context(), current, "alias"); state.IsRejection(err) != waits {
			t.Errorf("with a version of %q, a registration in the alias returns %v", local, err)
		}
	}
}

const copiedAt = 100

// copyVersion imports version 1 of a subject with the ID 1, at the time copiedAt.
func copyVersion(t *testing.T, s *state.State, subject string, readMillis int64) *state.State {
	t.Helper()
	apply := func(records []coordinator.Record, err error) {
		if err == nil {
			s, err = s.Apply(records...)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	apply(s.SetMode(subject, state.Import, true))
	r, err := s.Prepare(t.Context(), &state.Submission{
		Subject: subject, Content: state.Content{Text: `"int"`}, ID: 1, Version: 1, Millis: 1, ReadMillis: readMillis,
	})
	if err != nil {
		t.Fatal(err)
	}
	_, _, records, err := r.Commit(s, copiedAt)
	apply(records, err)
	return s
}

func TestAVersionWithACopiedIDWaitsIfItIsNewerThanTheCopy(t *testing.T) {
	for name, test := range map[string]struct {
		first, second int64 // the timestamps of the copied and the absent version
		read, cutover int64
		mirrored      bool
		unrelated     bool // a later import has added another subject
		waits         bool
	}{
		"added after the copy":                  {first: 1, second: copiedAt + 1, waits: true},
		"deleted after the copy":                {first: 1, second: copiedAt},
		"deleted after an export to that topic": {first: copiedAt + 2, second: copiedAt + 1},
		"added during the copy":                 {first: 1, second: 51, read: 50, waits: true},
		"added before an unrelated import":      {first: 1, second: 51, read: 50, unrelated: true, waits: true},
		"read by the copy, and deleted":         {first: 1, second: 50, read: 50},
		"added after a copy with a fast clock":  {first: 1, second: copiedAt + 1, read: 2 * copiedAt, waits: true},
		"deleted after a registration":          {first: 1, second: copiedAt + 1, mirrored: true},
		"deleted after a cutover":               {first: 1, second: 50, mirrored: true, cutover: 50},
		"added after a cutover":                 {first: 1, second: 51, mirrored: true, cutover: 50, waits: true},
	} {
		t.Run(name, func(t *testing.T) {
			current := copyVersion(t, state.Empty(""), "a", test.read)
			if test.mirrored {
				current = registryWith(t, "a", `"int"`)
			}
			if test.unrelated {
				current = copyVersion(t, current, "other", 0)
			}
			g, topic := watch(t, &leader{subjects: []string{"-unused"}}, current)
			if test.cutover != 0 {
				topic.Mirror = &clusterv1.MirrorTopic{State: clusterv1.MirrorState_MIRROR_STATE_PROMOTED, SinceMs: test.cutover}
			}
			for subject, millis := range map[string]int64{"a": test.first, "b": test.second} {
				key := fmt.Appendf(nil, `{"keytype":"SCHEMA","subject":%q,"version":1}`, subject)
				g.replay.log.Apply(schemalog.Record{Millis: millis, Key: key, Value: []byte(`{"id":1,"schema":"\"int\""}`)})
			}
			g.findings.outdated = true
			if _, err := g.Admit(t.Context(), current, "b"); state.IsRejection(err) != test.waits {
				t.Errorf("a registration returns %v", err)
			}
			const want = `the schema registry lacks version 1 of subject "b"`
			if got := g.Problems(); test.waits != (len(got) > 0) || test.waits && !strings.HasPrefix(got[0].Message, want) {
				t.Errorf("the problems are %v", got)
			}
			topic.Partitions[0].Leader = metadata.NoLeader
			if _, err := g.Admit(t.Context(), copyVersion(t, current, "b", 0), "b"); err != nil {
				t.Errorf("after another copy: %v", err)
			}
		})
	}
}

func TestRepairedRecordsAreReplayed(t *testing.T) {
	for offset := range int64(3) {
		synctest.Test(t, func(t *testing.T) {
			source := &leader{subjects: []string{"a", "b", "c"}, corrupt: map[int64]bool{offset: true}}
			g, topic := watch(t, source, state.Empty(""))
			source.corrupt = nil
			time.Sleep(recheckInterval)
			g.poll(t.Context(), topic)
			const want = "the schema registry lacks 3 IDs"
			if got := g.Problems(); len(got) != 1 || !strings.HasPrefix(got[0].Message, want) {
				t.Errorf("after the repair of offset %d, the problems are %v, want %q", offset, got, want)
			}
		})
	}
}

func TestNoIDIsAssignedOnceTheTopicIsTooLargeToRead(t *testing.T) {
	source, current := &leader{subjects: []string{"a"}}, state.Empty("")
	g, _ := watch(t, source, current)
	source.subjects, source.content = []string{"a", "large", "unread"}, `"schema":"`+strings.Repeat("x", 1<<20)+`"`
	for range 2 {
		if _, err := g.Admit(t.Context(), current, "unread"); !errors.Is(err, errTooLarge) {
			t.Errorf("got %v, want %v", err, errTooLarge)
		}
	}
}

func TestDeletedSchemasDoNotMakeTheTopicTooLarge(t *testing.T) {
	current := state.Empty("")
	source := &leader{subjects: []string{"a", "b", "c", "d", "-a", "a", "e"}, content: `"schema":"` + strings.Repeat("x", 400<<10) + `"`}
	g, _ := watch(t, source, current)
	before := g.replay
	if _, err := g.Admit(t.Context(), current, "own"); !errors.Is(err, errTooLarge) || g.replay != before {
		t.Fatalf("got %v, want %v without another replay", err, errTooLarge)
	}
	source.subjects = append(source.subjects, "-b", "-c", "-e")
	if _, err := g.Admit(t.Context(), current, "own"); err != nil {
		t.Fatal(err)
	}
	if f := g.findings; fmt.Sprint(f.missing) != "[6 4]" || f.maxID != 7 {
		t.Errorf("the missing IDs are %v, and the highest ID is %d", f.missing, f.maxID)
	}
}

func TestAnOversizedTopicIsReadAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		current := state.Empty("")
		source := &leader{subjects: []string{"a", "b", "c", "d"}, content: `"schema":"` + strings.Repeat("x", 400<<10) + `"`}
		g, topic := watch(t, source, current)
		time.Sleep(time.Hour)
		if _, err := g.Admit(t.Context(), current, "own"); !errors.Is(err, errTooLarge) {
			t.Fatalf("got %v, want %v", err, errTooLarge)
		}
		source.corrupt = map[int64]bool{1: true, 2: true} // as after a compaction
		for range 10 {
			time.Sleep(time.Minute)
			g.poll(t.Context(), topic)
		}
		if _, err := g.Admit(t.Context(), current, "own"); err != nil {
			t.Error(err)
		}
	})
}

func TestNoIDIsAssignedWhileNewRecordsAreUnreadable(t *testing.T) {
	source, current := &leader{subjects: []string{"a"}}, state.Empty("")
	g, topic := watch(t, source, current)
	source.subjects, source.failure = []string{"a", "unread"}, errors.New("corrupt")
	for _, node := range []int32{1, metadata.NoLeader, 1} { // the operator stops the leader for a repair
		topic.Partitions[0].Leader = node
		if _, err := g.Admit(t.Context(), current, "unread"); err == nil {
			t.Errorf("with leader %d, the subject accepts a version", node)
		}
		topic.Partitions[0].LeaderEpoch++
	}
	source.failure = nil
	for _, node := range []int32{1, metadata.NoLeader} {
		topic.Partitions[0].Leader = node
		if _, err := g.Admit(t.Context(), current, "own"); err != nil {
			t.Errorf("after the repair, with leader %d: %v", node, err)
		}
	}
}

func TestALastingRejectionOfNewVersionsIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source := &leader{subjects: []string{"a"}, failure: errors.New("corrupt")}
		g, topic := watch(t, source, registryWith(t, "a", `"int"`))
		if got := g.Problems(); len(got) != 0 {
			t.Errorf("after the first failure, the problems are %v", got)
		}
		time.Sleep(time.Minute)
		g.poll(t.Context(), topic)
		if got := g.Problems(); len(got) != 1 || !strings.Contains(got[0].Message, "accepts no new versions") {
			t.Errorf("after a minute, the problems are %v", got)
		}
		source.failure = nil
		g.poll(t.Context(), topic)
		if got := g.Problems(); len(got) != 0 {
			t.Errorf("after the repair, the problems are %v", got)
		}
	})
}

// A comparison takes time in proportion to the topic, and each registration changes the registry's state.
func TestOnlyAffectedRequestsRepeatTheComparison(t *testing.T) {
	g, _ := watch(t, &leader{subjects: []string{"a"}}, state.Empty(""))
	before := g.findings
	if _, err := g.Admit(t.Context(), state.Empty(""), "own"); err != nil || g.findings != before {
		t.Errorf("a registration in another subject has compared the topic, or failed: %v", err)
	}
	if g.Shadowed(t.Context(), state.Empty(""), 1, "own") || g.findings != before {
		t.Error("a request for an ID has compared a topic without named contexts")
	}
	if _, err := g.Admit(t.Context(), state.Empty(""), "a"); err == nil || g.findings == before {
		t.Errorf("a registration in the topic's subject has used earlier findings, or succeeded: %v", err)
	}
}

func TestACopyReleasesASubjectWhileTheTopicIsUnavailable(t *testing.T) {
	g, topic := watch(t, &leader{subjects: []string{"a"}}, state.Empty(""))
	topic.Partitions[0].Leader = metadata.NoLeader
	if _, err := g.Admit(t.Context(), state.Empty(""), "a"); err == nil {
		t.Error("the subject accepts a version before the copy")
	}
	if floor, err := g.Admit(t.Context(), registryWith(t, "a", `"int"`), "a"); err != nil || floor != 100_000 {
		t.Errorf("after the copy: floor %d, %v", floor, err)
	}
}

func TestAMirrorGetsTimeToCopyANewSchema(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source := &leader{}
		g, topic := watch(t, source, state.Empty(""))
		mirrored := *topic
		mirrored.Mirror = &clusterv1.MirrorTopic{State: clusterv1.MirrorState_MIRROR_STATE_MIRRORING}
		source.subjects = []string{"a"}
		for i, want := range []int{0, 0, 1} {
			g.poll(t.Context(), &mirrored)
			if got := g.Problems(); len(got) != want {
				t.Errorf("poll %d finds the problems %v, want %d", i, got, want)
			}
			time.Sleep(6 * time.Second)
		}
		if got := g.Problems(); len(got) != 1 || !strings.Contains(got[0].Message, "mirror describe") {
			t.Errorf("the remedy ignores the mirror: %v", got)
		}
	})
}

func TestMisplacedWritesAreReported(t *testing.T) {
	g, _ := watch(t, &leader{subjects: []string{"corrupt", "a"}, corrupt: map[int64]bool{0: true}, keyTail: `,"seq":0`}, state.Empty(""))
	if got := g.Problems(); len(got) != 1 || !strings.Contains(got[0].Message, "at other offsets") {
		t.Errorf("the problems are %v", got)
	}
}

func TestASubjectDoesNotWaitForAnImportThatExceedsARequest(t *testing.T) {
	tags := func(n int) string {
		return `"schema":"\"int\"","metadata":{"tags":{"f":[` + strings.Repeat(`"a",`, n) + `"a"]}}`
	}
	text := func(n int) string { return `"schema":"` + strings.Repeat(`\u0001`, n) + `"` } // each takes 6 bytes in a request
	for content, waits := range map[string]bool{
		tags(state.MaxRequestValues - 100): true, tags(state.MaxRequestValues): false,
		text(1000): true, text(state.MaxRequestBytes / 6): false,
	} {
		current := state.Empty("")
		g, _ := watch(t, &leader{subjects: []string{"a"}, content: content}, current)
		_, err := g.Admit(t.Context(), current, "a")
		if (err != nil) != waits || len(g.Problems()) != 1 {
			t.Errorf("%.40s with %d bytes: %v, problems %v", content, len(content), err, g.Problems())
		}
	}
}

func TestAnIDStaysShadowedWhileTheLeaderIsSilent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		current := registryWith(t, "own", `"long"`)
		source := &leader{subjects: []string{":.eu:twin"}}
		g, topic := watch(t, source, current)

		source.paused = true
		var polling sync.WaitGroup
		defer polling.Wait()
		polling.Go(func() { g.poll(t.Context(), topic) })
		synctest.Wait()
		if !g.Shadowed(t.Context(), current, 1, "twin") {
			t.Error("the ID of a named context is served while a poll waits for the leader")
		}
	})
}

func TestTheIDsOfADeletedTopicAreAvoidedBeforeTheirReservation(t *testing.T) {
	current := state.Empty("")
	g, _ := watch(t, &leader{subjects: []string{"a"}}, current)
	g.OnImage(metadata.Empty(), nil)
	g.poll(t.Context(), nil)
	floor, err := g.Admit(t.Context(), current, "a")
	if floor != 100_000 || err != nil {
		t.Errorf("got the floor %d and %v", floor, err)
	}
}

func TestAStrayIDOfADeletedTopicIsNotReserved(t *testing.T) {
	current := state.Empty("")
	g, topic := watch(t, &leader{subjects: []string{"a"}}, current)
	g.findings.maxID, g.findings.outdated = math.MaxInt32, true
	g.poll(t.Context(), topic)
	g.OnImage(metadata.Empty(), nil)
	if floor, err := g.Admit(t.Context(), current, "a"); floor != 100_000 || err != nil {
		t.Errorf("got the floor %d and %v", floor, err)
	}
}

func TestTheIDsOfTheTopicAreStoredBeforeItLosesThem(t *testing.T) {
	current, writes := state.Empty(""), 0
	g, topic := watch(t, &leader{subjects: []string{"a"}}, current)
	g.o.Served = func() *state.State { return current }
	g.o.Update = func(_ context.Context, change state.Change) (bool, error) {
		writes++
		records, err := change(current, 0)
		if err == nil {
			current, err = current.Apply(records...)
		}
		return true, err
	}
	g.reserveKnown(t.Context(), topic)
	g.reserveKnown(t.Context(), topic)
	if got := current.Floor(0); got != 100_000 || writes != 1 {
		t.Errorf("the stored floor is %d after %d writes, want 100000 after one", got, writes)
	}
}

func TestTheMetadataRecordsTheIDsOfATruncatedTopicIfTheRegistryCannot(t *testing.T) {
	for trimmed, want := range map[int64]int32{0: 0, 1: 100_000} {
		g, topic := watch(t, &leader{subjects: []string{"a"}}, state.Empty(""))
		var skipped int32
		g.o.Update = func(context.Context, state.Change) (bool, error) { return false, errors.New("the disk is full") }
		g.o.Skip = func(_ context.Context, id int32) (bool, error) {
			skipped = id
			return true, nil
		}
		g.replay.log.Trimmed, g.findings.outdated = trimmed, true
		g.poll(t.Context(), topic)
		g.unreservedSince = time.Now().Add(-reservePatience)
		g.reserveKnown(t.Context(), topic)
		if skipped != want {
			t.Errorf("with %d records trimmed, the IDs up to %d are skipped, want %d", trimmed, skipped, want)
		}
	}
}

func TestANewKeyWaitsForTheCopyOfOtherKeys(t *testing.T) {
	for awaited, rejected := range map[string]bool{"orders-key": true, "orders-value": false} {
		current := state.Empty("")
		g, topic := watch(t, &leader{subjects: []string{awaited}}, current)
		if _, err := g.Admit(t.Context(), current, "new-key"); (err != nil) != rejected {
			t.Errorf("while %s waits, a new key gets %v", awaited, err)
		}
		if _, err := g.Admit(t.Context(), current, "new-value"); err != nil {
			t.Errorf("while %s waits, a new value gets %v", awaited, err)
		}
		topic.Mirror = &clusterv1.MirrorTopic{State: clusterv1.MirrorState_MIRROR_STATE_MIRRORING}
		if _, err := g.Admit(t.Context(), current, "new-key"); err != nil {
			t.Errorf("while %s waits in a mirrored topic, a new key gets %v", awaited, err)
		}
	}
}

func TestNeedlessAndExhaustingReservationsAreNotStored(t *testing.T) {
	for name, prepare := range map[string]func(*Guard){
		"the last ID": func(g *Guard) {
			g.findings.maxID, g.findings.reservable = math.MaxInt32, 0
			g.findings.reserve(math.MaxInt32)
		},
		"a lost registry": func(g *Guard) {
			lost := metadata.RetiredTopic{ID: metadata.ID{3}, Name: state.Topic, Partitions: 1}
			img, _ := g.image.Load().Apply(2, []*metadata.Record{lost.Record()})
			g.OnImage(img, nil)
		},
	} {
		g, topic := watch(t, &leader{subjects: []string{"a"}}, state.Empty(""))
		g.o.Update = func(context.Context, state.Change) (bool, error) {
			t.Errorf("%s: the guard stores a reservation", name)
			return false, nil
		}
		prepare(g)
		g.reserveKnown(t.Context(), topic)
	}
}

func TestATrimmedTopicIsNotTheAdvisedSourceOfACopy(t *testing.T) {
	current := state.Empty("")
	g, topic := watch(t, &leader{subjects: []string{"a"}}, current)
	g.replay.log.Trimmed, g.findings.outdated = 1, true
	_, err := g.Admit(t.Context(), current, "a")
	for _, text := range []string{fmt.Sprint(err), g.describe(topic, g.findings)} {
		if strings.Contains(text, "--from-topic") || !strings.Contains(text, `"Trimmed topic"`) {
			t.Errorf("the remedy is %q", text)
		}
	}
}

func TestADeletedCopyKeepsTheIDsThatItsMirrorHasNotReserved(t *testing.T) {
	for reserved, want := range map[int32]int32{0: 100_000, 1: 100_000, 30_000: 0} {
		current := state.Empty("")
		current, err := current.Apply(current.Reserve(reserved)...)
		if err != nil {
			t.Fatal(err)
		}
		g, topic := watch(t, &leader{subjects: []string{"a", "b"}}, current)
		mirrored := *topic
		mirrored.Mirror = &clusterv1.MirrorTopic{State: clusterv1.MirrorState_MIRROR_STATE_MIRRORING}
		g.findings.outdated = true
		g.poll(t.Context(), &mirrored)
		g.OnImage(metadata.Empty(), nil)
		if floor, err := g.Admit(t.Context(), current, "other"); floor != want || err != nil {
			t.Errorf("with the IDs up to %d reserved, the floor is %d, %v; want %d", reserved, floor, err, want)
		}
	}
}

func TestAnIDConflictsIfItsReferenceDoes(t *testing.T) {
	const money = `{"type":"fixed","name":"Money","size":%d}`
	current := registryWith(t, "money", fmt.Sprintf(money, 1))
	trip := state.Content{Text: `["Money"]`, References: []state.Reference{{Name: "Money", Subject: "money", Version: 1}}}
	r, err := current.Prepare(t.Context(), &state.Submission{Subject: "trip", Content: trip})
	if err != nil {
		t.Fatal(err)
	}
	_, _, records, err := r.Commit(current, 0)
	if err == nil {
		current, err = current.Apply(records...)
	}
	if err != nil {
		t.Fatal(err)
	}
	g, topic := watch(t, &leader{subjects: []string{"money"}, content: fmt.Sprintf(`"schema":%q`, fmt.Sprintf(money, 2))}, current)
	g.replay.log.Apply(schemalog.Record{
		Key:   []byte(`{"keytype":"SCHEMA","subject":"trip","version":1}`),
		Value: []byte(`{"id":2,"schema":"[\"Money\"]","references":[{"name":"Money","subject":"money","version":1}]}`),
	})
	if got := g.describe(topic, g.find(topic, current)); !strings.Contains(got, "different schemas for 2 IDs from 1 to 2") {
		t.Errorf("the problem is %q", got)
	}
}

func TestTheRecoveryOfADeletedRegistryPrecedesTheCopy(t *testing.T) {
	for _, test := range []struct {
		deleted  bool
		first    string // the topic's subject with the ID 1
		current  *state.State
		recovers bool
	}{
		{true, "-unused", state.Empty(""), true},
		{false, "-unused", state.Empty(""), false},
		{true, "-unused", registryWith(t, "new", `"int"`), true},
		{true, "recovered", registryWith(t, "recovered", `"int"`), false},
	} {
		g, topic := watch(t, &leader{subjects: []string{test.first, "a"}}, test.current)
		if test.deleted {
			img, _ := g.image.Load().Apply(2, []*metadata.Record{(&metadata.RetiredTopic{ID: metadata.ID{3}, Name: state.Topic, Partitions: 1}).Record()})
			g.OnImage(img, nil)
			g.findings.outdated = true
		}
		_, err := g.Admit(t.Context(), test.current, "a")
		for _, text := range []string{fmt.Sprint(err), g.describe(topic, g.findings)} {
			if strings.Contains(text, "schema-recovery.md") != test.recovers || !strings.Contains(text, "--from-topic _schemas") {
				t.Errorf("the remedy is %q", text)
			}
		}
	}
}

func TestASubjectDoesNotWaitForAVersionThatARecreatedTopicHasBelowItsLatest(t *testing.T) {
	current := state.Empty("")
	for _, text := range []string{`"long"`, `"double"`} {
		r, err := current.Prepare(t.Context(), &state.Submission{Subject: "orders", Content: state.Content{Text: text}})
		if err != nil {
			t.Fatal(err)
		}
		_, _, records, err := r.Commit(current, 0)
		if err == nil {
			current, err = current.Apply(records...)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	current, err := current.Apply(coordinator.Record{Key: []byte("version/1/orders")})
	if err != nil {
		t.Fatal(err)
	}
	for first, waits := range map[string]bool{"conflicting": false, "-unused": true} {
		g, _ := watch(t, &leader{subjects: []string{first, "-unused", "orders"}}, current)
		if got := len(g.findings.awaited["orders"]) > 0; got != waits {
			t.Errorf("after %q, the subject waits: %t", first, got)
		}
	}
}

func TestAVersionWithADuplicateIDIsReportedUntilItsSubjectHasIt(t *testing.T) {
	for name, c := range map[string]struct {
		local, members string
		reported       bool
	}{
		"lacking":      {local: "first", reported: true},
		"soft-deleted": {local: "first", members: `,"deleted":true`},
		"added":        {local: "second"},
	} {
		current := registryWith(t, c.local, map[string]string{"first": `"int"`, "second": `"long"`}[c.local])
		g, topic := watch(t, &leader{subjects: []string{"first"}}, current)
		g.replay.log.Apply(schemalog.Record{
			Key: []byte(`{"keytype":"SCHEMA","subject":"second","version":1}`), Value: []byte(`{"id":1,"schema":"\"long\""` + c.members + `}`),
		})
		if got := g.describe(topic, g.find(topic, current)); strings.Contains(got, `lacks version 1 of subject "second", because`) != c.reported {
			t.Errorf("%s: the problem is %q", name, got)
		}
	}
}

func TestAVersionThatReplacesACopiedOneIsNoConflict(t *testing.T) {
	for registered, conflicts := range map[int64]bool{copiedAt - 1: true, copiedAt + 1: false} {
		current := copyVersion(t, state.Empty(""), "retry", 50)
		for i, text := range []string{`"float"`, `"double"`} { // only the first may precede the copy
			r, err := current.Prepare(t.Context(), &state.Submission{Subject: "orders", Content: state.Content{Text: text}})
			if err != nil {
				t.Fatal(err)
			}
			_, _, records, err := r.Commit(current, registered+int64(i)*copiedAt)
			if err == nil {
				current, err = current.Apply(records...)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		g, topic := watch(t, &leader{subjects: []string{"retry"}}, current)
		g.replay.log.Apply(schemalog.Record{
			Millis: 50, Key: []byte(`{"keytype":"SCHEMA","subject":"orders","version":2}`), Value: []byte(`{"id":1,"schema":"\"int\""}`),
		})
		if got := g.describe(topic, g.find(topic, current)); strings.Contains(got, "different IDs") != conflicts {
			t.Errorf("registered at %d: got the problem %q, want a conflict: %t", registered, got, conflicts)
		}
	}
}

func TestASubjectStopsWaitingOnceItsAbortedVersionIsCompacted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		current := state.Empty("")
		source := &leader{subjects: []string{"committed", "aborted"}}
		g, topic := watch(t, source, current)
		g.replay.apply(record.NewMarker(1, 0, record.Marker{}, 0), 0)
		source.corrupt = map[int64]bool{1: true} // as after a compaction
		time.Sleep(transactionalInterval)
		g.poll(t.Context(), topic)
		if _, err := g.Admit(t.Context(), current, "aborted"); err != nil {
			t.Error(err)
		}
	})
}
