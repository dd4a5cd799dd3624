package clients

import (
	"os"
	"os/exec"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/client/groups"
	"github.com/chronik-stream/chronik/test/harness/proctest"
)

// newJobQueue returns a cluster whose share group has four records to deliver.
func newJobQueue(t *testing.T) *groupFixture {
	g := newGroupFixture(t, 1)
	g.expect("topic create jobs -p 2", true)
	g.expect("produce jobs -p 0 a b c d", true)
	g.expect("group reset billing --share --topic jobs --to-earliest --execute", true)
	return g
}

func TestConsumeShare(t *testing.T) {
	t.Parallel()
	g := newJobQueue(t)
	g.expect("topic create dlq.jobs -c errors.deadletterqueue.group.enable=true", true)
	g.expect("config set --group billing errors.deadletterqueue.topic.name=dlq.jobs errors.deadletterqueue.copy.record.enable=true", true)
	g.expect("consume jobs -g billing --share -n 1", true, `\Aa\n\z`)
	g.expect("consume jobs -g billing --share -n 1 --reject", true, `\Ab\n\z`)
	g.expect("consume dlq.jobs --follow -n 1", true, `\Ab\n\z`)

	// Records that cannot be printed stay in the queue.
	bin, _ := proctest.Binary()
	readOnly, err := os.Open(os.DevNull)
	if err != nil {
		t.Fatal(err)
	}
	defer readOnly.Close()
	cmd := exec.CommandContext(patient(t), bin, "consume", "jobs", "-g", "billing", "--share", "-b", g.Bootstrap()[0])
	if cmd.Stdout = readOnly; cmd.Run() == nil {
		t.Error("consume succeeded without a writable output")
	}
	g.expect("consume jobs -g billing --share", true, `\Ac\nd\n\z`)
	g.expect("consume jobs -g billing --share", true, `\A\z`)
	g.expect("consume jobs -g late --share", true, `\Achronik-server: by default, a new share group starts at the end`)
	g.expect("config set --group delayed share.auto.offset.reset=earliest share.delivery.delay.ms=3600000", true)
	g.expect("consume jobs -g delayed --share", true, `\Achronik-server: 4 records not due yet.*\n\z`)

	g.expect("group reset audit --topic jobs --to-earliest --execute", true)
	for line, want := range map[string]string{
		"consume jobs -g audit --share":                    `audit is a classic group`,
		"group reset audit --share --to-latest":            `audit is a classic group`,
		"consume jobs -g billing":                          `add --share`,
		"consume jobs --share":                             `needs a group`,
		"consume jobs -g billing --reject":                 `needs --share`,
		"consume jobs -g billing --share -o end":           `the broker selects the records`,
		"consume jobs -g billing --share --contains a":     `would lose the other records`,
		"consume jobs -g billing --share --read-committed": `share\.isolation\.level`,
	} {
		g.expect(line, false, want)
	}
}

func TestCommandsOnShareGroups(t *testing.T) {
	t.Parallel()
	g := newJobQueue(t)
	member, err := kgo.NewClient(kgo.SeedBrokers(g.Bootstrap()...), kgo.ClientID("worker"), kgo.ShareGroup(fixtureGroup), kgo.ConsumeTopics("jobs"))
	if err != nil {
		t.Fatal(err)
	}
	defer member.Close()
	member.PollFetches(patient(t)).EachRecord(func(r *kgo.Record) {
		if r.Offset%2 == 0 {
			r.Ack(kgo.AckAccept)
		}
	})
	g.await("two accepted records", func(d groups.Description) bool { return d.Lag == 2 })
	g.expect("group list --type share", true, `^billing +Stable +share +1 +share$`)
	g.expect("group describe billing", true, `^billing: Stable, 1 member, lag 2, .* assignor simple`, `START +END +LAG +MEMBERS`, `^jobs +0 +1 +4 +2 +1 +\d`)
	g.expect("group describe billing --members", true, `^worker +127.0.0.1 +- +jobs\[0,1\]`)
	g.expect("group describe billing billing --format json", true, `"type": "share"`, `"committed": 1,`, `"members": 1`)
	g.expect("group reset billing --to-earliest", false, `has 1 member`)
	for _, how := range []string{"--dry-run", "--yes"} {
		g.expect("group delete billing "+how, false, `NON_EMPTY_GROUP`)
		g.expect("group offset-delete billing --topic jobs "+how, false, `NON_EMPTY_GROUP`)
	}

	member.LeaveGroup()
	g.expect("group reset billing --topic jobs:0 --shift-by -1 --execute", true, `^billing +jobs +0 +1 +0$`)
	g.expect("group offset-delete billing --topic jobs:0 --yes", false, `specify jobs without partitions`)
	g.expect("group offset-delete billing --topic jobs --dry-run", true, `jobs-1 would be deleted`)
	g.expect("group delete billing --dry-run", true, `for 2 partitions`)
	g.expect("group describe billing", true, `^billing: Empty, 0 members, lag 4,`)
	g.expect("group offset-delete billing --topic jobs --yes", true, `^deleted the offset of jobs-1$`)
	g.expect("group describe billing --format json", true, `"partitions": \[\]`)
	g.expect("group delete billing --yes", true, `^deleted billing$`)
	g.expect("group list", true, `^no groups$`)
}
