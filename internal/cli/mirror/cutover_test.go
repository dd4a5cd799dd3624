package mirror

import (
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client/health"
	"github.com/chronik-stream/chronik/internal/client/mirrors"
	"github.com/chronik-stream/chronik/internal/mirror"
)

func TestAFailoverNamesTheIncompleteCopies(t *testing.T) {
	m := mirrors.Mirror{Topics: []mirrors.Topic{
		{Name: "complete", State: mirrors.FailedOver, MirrorLag: health.MirrorLag{Seconds: new(int64(3))}},
		{Name: "emptied", State: mirrors.FailedOver},
	}}
	prompt := func(t *command.Table, m mirrors.Mirror) { lagTable(t, m, m) }
	for _, table := range []func(*command.Table, mirrors.Mirror){prompt, cutoverTable} {
		var out strings.Builder
		err := command.Result{Table: func(t *command.Table) { table(t, m) }}.Print(&out, "table")
		if err != nil || !strings.Contains(out.String(), "No complete copy of emptied is known") {
			t.Errorf("the report is\n%s, with the error %v", out.String(), err)
		}
	}
}

func TestAFailoverWarnsOfCachedSchemas(t *testing.T) {
	copied := &mirrors.Schemas{Topic: "_schemas", LagMillis: new(int64(0))}
	for _, c := range []struct {
		name, state string
		schemas     *mirrors.Schemas
		want        bool
	}{
		{"failover", mirrors.FailedOver, copied, true},
		{"failover without a complete copy", mirrors.FailedOver, &mirrors.Schemas{}, true},
		{"failover without schemas", mirrors.FailedOver, &mirrors.Schemas{LagMillis: new(int64(0))}, false},
		{"promotion", mirrors.Promoted, copied, false},
	} {
		var out strings.Builder
		m := mirrors.Mirror{Topics: []mirrors.Topic{{Name: "t", State: c.state}}, Schemas: c.schemas}
		err := command.Result{Table: func(t *command.Table) { cutoverTable(t, m) }}.Print(&out, "table")
		if err != nil || strings.Contains(out.String(), "restart the applications that use schemas") != c.want {
			t.Errorf("%s: the report is\n%s, with the error %v; want a warning: %t", c.name, out.String(), err, c.want)
		}
	}
}

func TestAFailoverNamesTheTopicsOfADrill(t *testing.T) {
	mirror := func(in, out string) mirrors.Mirror {
		return mirrors.Mirror{
			Settings: mirrors.Settings{Groups: []string{".*"}}, Topics: []mirrors.Topic{{Name: "in", State: in}, {Name: "out", State: out}},
		}
	}
	after := mirror(mirrors.FailedOver, mirrors.FailedOver)
	if lines := earlierFailovers(mirror(mirrors.Mirroring, mirrors.FailedOver), after); len(lines) != 1 || !strings.Contains(lines[0], "waited for out since") {
		t.Errorf("a failover during a drill warns of %q", lines)
	}
	for _, before := range []mirrors.Mirror{mirror(mirrors.Mirroring, mirrors.Paused), after} {
		if lines := earlierFailovers(before, after); lines != nil {
			t.Errorf("a failover of %v warns of %q", before.Topics, lines)
		}
	}
}

func TestAFailoverWarnsThatANewControllerLacksNotes(t *testing.T) {
	m := mirrors.Mirror{Topics: []mirrors.Topic{{Name: "t", State: mirrors.Mirroring}}}
	if len(unknownNotes(m)) != 1 {
		t.Error("no warning, although the controller has not read the source")
	}
	m.MetadataCopied = new(time.UnixMilli(1))
	if lines := unknownNotes(m); lines != nil {
		t.Errorf("the controller has read the source, but the command warns of %q", lines)
	}
}

func TestAFailoverWarnsOfTheOffsetsOfSourceConnectors(t *testing.T) {
	for topic, want := range map[string]bool{
		"connect-offsets": true, "connect-cluster-offsets": true, "my_connect_offsets": true, "mm2-offsets.east.internal": true,
		"connect-status": false, "carbon-offsets": false,
	} {
		var out strings.Builder
		m := mirrors.Mirror{Topics: []mirrors.Topic{{Name: topic, State: mirrors.Mirroring}}}
		err := command.Result{Table: func(t *command.Table) { lagTable(t, m, m) }}.Print(&out, "table")
		if err != nil || strings.Contains(out.String(), "source connectors in "+topic) != want {
			t.Errorf("the report is\n%s, with the error %v; want a warning: %t", out.String(), err, want)
		}
	}
}

func TestADescriptionDoesNotOverstateTheAgeOfOffsets(t *testing.T) {
	m := mirrors.Mirror{MetadataCopied: new(time.UnixMilli(1)), Topics: []mirrors.Topic{{Name: "t"}}}
	check := func(want bool) {
		t.Helper()
		var out strings.Builder
		err := command.Result{Table: func(t *command.Table) { metadataLine(t, m) }}.Print(&out, "table")
		if err != nil || strings.Contains(out.String(), "group offsets: as of") != want {
			t.Errorf("the line is %q, want the time of the offsets: %t; error: %v", out.String(), want, err)
		}
	}
	check(false) // after the cutover
	m.ReadOnlyTopics = 1
	check(true)
	for _, topic := range []mirrors.Topic{
		{State: mirrors.Paused},
		{State: mirrors.Stopped},
		{State: mirrors.Truncating},
		{State: mirrors.Mirroring, Partitions: []mirrors.Partition{{Error: "the local disk is full"}}},
		{State: mirrors.Mirroring, Partitions: []mirrors.Partition{{Error: mirror.BelowMinISR}}},
	} {
		m.Topics[0] = topic
		check(false)
	}
	m.Topics[0] = mirrors.Topic{Partitions: []mirrors.Partition{{Error: mirror.BelowMinISR, Fetched: true}}}
	check(true)
	m.Notes = []mirrors.Note{{Kind: "offsets-held"}}
	check(false)
}

func TestAFailoverWarnsOfMetadataThatIsOlderThanTheRecords(t *testing.T) {
	for lag, want := range map[time.Duration]bool{20 * time.Second: true, 2 * time.Hour: false} {
		var out strings.Builder
		m := mirrors.Mirror{MetadataCopied: new(time.Now().Add(-time.Hour)), Topics: []mirrors.Topic{
			{Name: "t", State: mirrors.Mirroring, MirrorLag: health.MirrorLag{Seconds: new(int64(lag.Seconds()))}},
			{Name: "drilled", State: mirrors.FailedOver, MirrorLag: health.MirrorLag{Seconds: new(int64(0))}},
		}}
		err := command.Result{Table: func(t *command.Table) { lagTable(t, m, m) }}.Print(&out, "table")
		if err != nil || strings.Contains(out.String(), "last copied without errors") != want {
			t.Errorf("the report is\n%s, with the error %v; want a warning: %t", out.String(), err, want)
		}
	}
}

func TestACutoverNamesTheTopicsOfAForgottenDrill(t *testing.T) {
	var out strings.Builder
	m := mirrors.Mirror{Topics: []mirrors.Topic{
		{Name: "copy", State: mirrors.Mirroring},
		{Name: "later", State: mirrors.FailedOver, Since: time.Unix(7200, 0).UTC()},
		{Name: "moved", State: mirrors.Promoted},
		{Name: "oldest", State: mirrors.FailedOver, Since: time.Unix(3600, 0).UTC()},
	}}
	err := command.Result{Table: func(t *command.Table) { lagTable(t, m, m) }}.Print(&out, "table")
	if err != nil || !strings.Contains(out.String(), "already failed over, first at 1970-01-01T01:00:00Z: later, oldest;") {
		t.Errorf("the report is\n%s, with the error %v", out.String(), err)
	}
}

func TestThePromptOfAFailoverShowsSchemaConflictsAndEarlierDrills(t *testing.T) {
	all := mirrors.Mirror{
		Settings: mirrors.Settings{Groups: []string{".*"}}, Schemas: &mirrors.Schemas{Topic: "_schemas", Conflicts: []string{"ID 1"}},
		Topics: []mirrors.Topic{{Name: "in", State: mirrors.Mirroring}, {Name: "out", State: mirrors.FailedOver}},
	}
	named := all
	named.Topics = all.Topics[:1]
	var out strings.Builder
	err := command.Result{Table: func(t *command.Table) { lagTable(t, named, all) }}.Print(&out, "table")
	if err != nil || !strings.Contains(out.String(), "conflict: ID 1") || !strings.Contains(out.String(), "waited for out since") {
		t.Errorf("the prompt is\n%s, with the error %v", out.String(), err)
	}
}

func TestAFailoverWarnsOfUnreadableRecords(t *testing.T) {
	m := mirrors.Mirror{Topics: []mirrors.Topic{
		{Name: "t", State: mirrors.Paused, Partitions: []mirrors.Partition{{}, {Partition: 1, Unreadable: "cannot read offset 7"}}},
	}}
	if risks := strings.Join(failoverRisks(m, m), "\n"); !strings.Contains(risks, "t-1 has unreadable records (cannot read offset 7)") || m.Healthy() {
		t.Errorf("the warnings are %q; healthy: %t", risks, m.Healthy())
	}
}

func TestAFailoverWithoutAPromptWarnsOfUnauditedCopies(t *testing.T) {
	m := mirrors.Mirror{Topics: []mirrors.Topic{{Name: "t", State: mirrors.Mirroring, Partitions: []mirrors.Partition{{Unaudited: true}}}}}
	if risks := strings.Join(failoverRisks(m, m), "\n"); !strings.Contains(risks, "topic t: the first copy is not audited") {
		t.Errorf("the warnings are %q", risks)
	}
}

func TestAPromotionWarnsOnceOfEachTopicWithAnOmission(t *testing.T) {
	var stderr strings.Builder
	c := &connection{&command.Client{Globals: &command.Globals{Env: &command.Env{Err: &stderr}}}}
	m, warned := mirrors.Mirror{Topics: []mirrors.Topic{{Name: "a"}, {Name: "b"}}}, map[string]bool{}
	for _, topic := range m.Topics {
		m.Notes = append(m.Notes, mirrors.Note{Kind: "not-copied", Topic: topic.Name, Message: "why"})
		c.warnOfOmissions(m, warned)
	}
	if want := "chronik-server: warning: topic a: why\nchronik-server: warning: topic b: why\n"; stderr.String() != want {
		t.Errorf("the warnings are %q, want %q", stderr.String(), want)
	}
}

func TestACutoverWarnsIfItCannotCheckForDeadLetterTopics(t *testing.T) {
	unreachable := func(context.Context, string, string) (net.Conn, error) { return nil, errors.New("the network is down") }
	kafka, err := kgo.NewClient(kgo.Dialer(unreachable), kgo.RequestRetries(0))
	if err != nil {
		t.Fatal(err)
	}
	defer kafka.Close()
	var stderr strings.Builder
	c := &connection{&command.Client{Globals: &command.Globals{Env: &command.Env{Err: &stderr}}, Timeout: time.Minute}}
	c.Kafka = kafka
	c.warnOfDeadLetters(t.Context(), []string{"dlq"})
	if !strings.Contains(stderr.String(), "cannot check whether dead-letter topics are still read-only") {
		t.Errorf("the warnings are %q", stderr.String())
	}
}

func TestACutoverCountsTheMovedGroupsThatItOmits(t *testing.T) {
	const omitted = "7 more are not shown"
	notes := mirrors.Mirror{Notes: []mirrors.Note{{Kind: "group-skipped", Message: omitted}}}.MovedGroups()
	if len(notes) != 1 || !strings.Contains(notes[0].Message, omitted) {
		t.Errorf("the warnings are %q", notes)
	}
}

func TestACutoverNamesTheKindOfTheNotesThatItOmits(t *testing.T) {
	notes := mirrors.Mirror{Notes: []mirrors.Note{{Kind: "deleted", Message: "7 more are not shown"}}}.Omissions()
	if len(notes) != 1 || !strings.Contains(notes[0].Message, `"deleted" notes`) || !strings.Contains(notes[0].Message, "7 more") {
		t.Errorf("the warnings are %q", notes)
	}
}

func TestOnlyAPromotionWaitsForTheSource(t *testing.T) {
	m := mirrors.Mirror{Notes: []mirrors.Note{{Kind: "error", Message: "the source is unreachable"}}}
	for state, want := range map[string]int{mirrors.Promoting: 1, mirrors.Opening: 0, mirrors.Truncating: 0} {
		if got := obstacles(m, []mirrors.Topic{{Name: "t", State: state}}); len(got) != want {
			t.Errorf("a topic that is %s waits for %q, want %d reasons", state, got, want)
		}
	}
}

func TestAMirrorWithUnstoredOffsetsIsUnhealthy(t *testing.T) {
	for message, want := range map[string]bool{mirrors.OffsetsUnstored: false, "a property is not copied": true} {
		m := mirrors.Mirror{Notes: []mirrors.Note{{Kind: "not-copied", Group: "g", Message: message}}}
		if m.Healthy() != want {
			t.Errorf("with the note %q, Healthy is %t", message, !want)
		}
	}
}

func TestAFailoverWarnsOfApplicationStateInEveryCopy(t *testing.T) {
	for state, want := range map[string]bool{mirrors.Mirroring: true, mirrors.Truncating: true, mirrors.Promoted: false} {
		m := mirrors.Mirror{Topics: []mirrors.Topic{{Name: "app-counts-changelog", State: state}, {Name: "connect-offsets", State: state}}}
		m.Topics = append(m.Topics, mirrors.Topic{Name: "_schemas", State: state})
		risks := strings.Join(failoverRisks(m, m), "\n")
		for _, warning := range []string{"state stores of app-counts-changelog can", "source connectors in connect-offsets can", "uses _schemas"} {
			if strings.Contains(risks, warning) != want {
				t.Errorf("topics that are %s have the warnings %q; want %q: %t", state, risks, warning, want)
			}
		}
	}
}

func TestAFailoverShowsWhyTopicsHaveStopped(t *testing.T) {
	m := mirrors.Mirror{Topics: []mirrors.Topic{
		{Name: "a", State: mirrors.Stopped, Reason: string(mirror.Recreated)},
		{Name: "b", State: mirrors.Stopped, Reason: string(mirror.Deleted)},
		{Name: "c", State: mirrors.Stopped, Reason: string(mirror.Recreated)},
		{Name: "d", State: mirrors.Mirroring},
	}}
	risks := strings.Join(failoverRisks(m, m), "\n")
	for _, want := range []string{
		"the copy of a, c has stopped: the source has deleted and recreated the topic; a failover makes",
		"the copy of b has stopped: the source has deleted the topic or a partition; a failover makes",
	} {
		if !strings.Contains(risks, want) {
			t.Errorf("the warnings are %q, want %q", risks, want)
		}
	}
}

func TestAFailoverNamesThePromotedTopics(t *testing.T) {
	m := mirrors.Mirror{Topics: []mirrors.Topic{
		{Name: "copy", State: mirrors.Mirroring}, {Name: "moved", State: mirrors.Promoted, Since: time.Unix(3600, 0).UTC()},
	}}
	if risks := strings.Join(failoverRisks(m, m), "\n"); !strings.Contains(risks, "already promoted, first at 1970-01-01T01:00:00Z: moved;") {
		t.Errorf("the warnings are %q", risks)
	}
}

func TestAFailoverOfManyTopicsWarnsOfTheirOlderConfigurations(t *testing.T) {
	for count, want := range map[int]bool{500: false, 1200: true} {
		m := mirrors.Mirror{Topics: slices.Repeat([]mirrors.Topic{{Name: "t", State: mirrors.Mirroring}}, count)}
		if got := strings.Contains(strings.Join(failoverRisks(m, m), "\n"), "can be 2 sync intervals older"); got != want {
			t.Errorf("the failover of %d topics warns: %t, want %t", count, got, want)
		}
	}
}

func TestAFailoverNamesTheRecordsThatItRevives(t *testing.T) {
	m := mirrors.Mirror{Topics: []mirrors.Topic{
		{Name: "jobs", State: mirrors.Mirroring, Partitions: []mirrors.Partition{{Partition: 0}, {Partition: 1, DeferredStart: 7}}},
	}}
	if risks := strings.Join(failoverRisks(m, m), "\n"); !strings.Contains(risks, "process them again: jobs-1 below offset 7;") {
		t.Errorf("the warnings are %q", risks)
	}
}
