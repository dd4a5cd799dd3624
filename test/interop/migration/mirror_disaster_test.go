//go:build migration && linux

package migration

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// The topics, beside the queue jobs.
const (
	payments = "payments" // validated; the input of the exactly-once pipeline
	receipts = "receipts" // its output
	balances = "balances" // compacted
	archive  = "archive"  // tiered
)

var (
	inputTopics = []string{payments, balances, archive, jobs}
	allTopics   = append(slices.Clone(inputTopics), receipts)
)

// revocable is an ACL that the standby deletes while it serves the applications.
const revocable = "--allow eve --operation read --topic payments"

// disaster is two clusters that follow docs/operations/disaster-recovery.md under running applications.
type disaster struct {
	t                *testing.T
	primary, standby *site
	apps             *applications

	spanning    message  // is copied, but its commit is not
	kept, saved []stored // by the real failover, and by the failback
}

// The checks read both clusters as a client does, and do not use "mirror verify".
func TestMirrorDisasterRecovery(t *testing.T) {
	d := &disaster{t: t, primary: startSite(t, "primary"), standby: startSite(t, "standby")}
	d.prepare()
	d.drill()
	d.loseThePrimary()
	d.failOver()
	d.failBack()
	d.checkOutcome()
}

func (d *disaster) prepare() {
	d.primary.addSource(d.standby)
	d.standby.addSource(d.primary)
	w := d.primary.workload("")
	w.create(payments, 2, "confluent.value.schema.validation=true")
	w.create(receipts, 2)
	w.create(balances, 1, "cleanup.policy=compact", "segment.ms=5000", "min.cleanable.dirty.ratio=0.01")
	w.create(archive, 1, "remote.storage.enable=true", "segment.ms=5000", "local.retention.ms=1000")
	w.create(jobs, 1)
	d.primary.run("config set --group workers share.auto.offset.reset=earliest")
	d.primary.run("acl create --allow app --operation read --operation write --topic " + strings.Join(allTopics, ","))
	d.primary.run("acl create --allow app --operation read --group *")
	d.primary.run("acl create --allow app --operation write --transactional-id pipeline")
	d.primary.run("acl create " + revocable)
	d.standby.run("mirror create primary --acls --quotas")
	d.apps = startApplications(d.primary, d.primary.register("first"))
	d.apps.advance()
	d.awaitCopy(d.standby)
}

// drill runs separate instances of the applications on the standby, with the same groups.
func (d *disaster) drill() {
	d.standby.run("mirror failover primary --yes")
	kept := d.standby.snapshot()
	instances := newApplications(d.standby, d.standby.register("drill"))
	instances.startFranz()
	instances.startPipeline(d.standby)
	instances.advance()
	instances.awaitReceipts(d.standby)
	instances.stop()
	d.apps.advance()
	d.standby.discard("mirror undo primary", kept)
	d.awaitCopy(d.standby)
	await(d.t, "the end of the drill", func() error {
		state := d.standby.run("mirror describe primary --format json")
		if strings.Contains(state, "offsets-ahead") || strings.Contains(state, "group-skipped") {
			return fmt.Errorf("the mirror is %s", state)
		}
		return nil
	})
}

// loseThePrimary leaves the standby without the receipts of payments that it has, without the commit of a transaction,
// and without a schema and the last records of every topic.
func (d *disaster) loseThePrimary() {
	d.standby.run("mirror pause primary " + receipts)
	d.apps.advance()
	k := d.primary.client(kgo.TransactionalID("spanning"), kgo.TransactionTimeout(time.Hour))
	check(d.t, k.BeginTransaction())
	d.spanning = message{archive, string(d.apps.encode("spanning"))}
	check(d.t, k.ProduceSync(d.primary.ctx, &kgo.Record{Topic: archive, Value: []byte(d.spanning.value)}).FirstErr())
	await(d.t, "the copy of the open transaction", func() error {
		records, err := d.standby.read(archive, kgo.ReadUncommitted())
		return cmp.Or(err, absent("are not copied", []message{d.spanning}, messagesOf(records)))
	})
	d.standby.run("mirror pause primary")
	d.apps.awaitWrites()
	check(d.t, k.EndTransaction(d.primary.ctx, kgo.TryCommit))
	d.apps.note("acked", d.spanning)

	first := d.apps.schema.Swap(d.primary.register("lost"))
	d.apps.advance()
	d.apps.schema.Store(first) // a producer that still used the lost schema would have to restart
	d.apps.advance()
	d.apps.awaitReceipts(d.primary)
	d.primary.stop(syscall.SIGKILL)
}

func (d *disaster) failOver() {
	d.standby.run("mirror resume primary")
	d.standby.run("mirror failover primary --yes")
	d.kept = d.standby.snapshot()
	d.apps.redirect(d.standby)
	d.apps.advance()
	d.apps.schema.Store(d.standby.register("second"))
	d.standby.run("acl delete --yes " + revocable)
	d.standby.checkTopicSettings()
	d.apps.advance()
}

// failBack locks the applications out of the standby while they are producing and consuming.
func (d *disaster) failBack() {
	d.primary.startChronik()
	d.saved = d.primary.discard("mirror reverse standby --acls --quotas", d.kept)
	check(d.t, absent("are not saved", []message{d.spanning}, messagesOf(d.saved)))
	d.awaitCopy(d.primary)
	d.apps.stopPipeline()
	d.standby.closeApplicationListener()
	d.primary.run("mirror promote standby")
	d.apps.redirect(d.primary)
	d.standby.run("mirror reverse primary --accept")
	d.apps.advance()
	d.primary.checkTopicSettings()
	if acls := d.primary.run("acl list"); strings.Contains(acls, "eve") {
		d.t.Errorf("the failback has kept a revoked ACL:\n%s", acls)
	}
}

// awaitCopy waits until a mirror has records that are not written yet.
func (d *disaster) awaitCopy(mirror *site) {
	d.t.Helper()
	written := d.apps.awaitWrites()
	await(d.t, "the copy at "+mirror.name, func() error {
		records, err := mirror.readAll()
		if err != nil {
			return err
		}
		return absent("are not copied", written, messagesOf(records))
	})
}

func (d *disaster) checkOutcome() {
	d.apps.stopFeeding()
	d.apps.await("the last acknowledgments", func() error { return absent("are not acknowledged", d.apps.all("sent"), d.apps.all("acked")) })
	d.apps.awaitReceipts(d.primary)
	d.apps.stopPipeline()
	final := d.primary.snapshot()
	messages, acked := messagesOf(final), d.apps.all("acked")
	d.apps.awaitConsumers(messages)

	check(d.t, absent("were lost after the failover", d.kept, final))
	check(d.t, absent("were acknowledged, and are neither kept nor saved", acked, slices.Concat(messages, messagesOf(d.saved))))
	inputs := slices.DeleteFunc(slices.Clone(messages), func(m message) bool { return m.topic == receipts })
	check(d.t, absent("were not written by the applications", inputs, acked))
	if repeats := len(inputs) - len(setOf(inputs)); repeats > 0 {
		d.t.Errorf("%d records are duplicates", repeats)
	}
	await(d.t, "the restored protection", func() error {
		copied, err := d.standby.readAll()
		return cmp.Or(err, absent("are not copied", final, copied), absent("are only in the copy", copied, final))
	})
	for _, s := range []*site{d.primary, d.standby} {
		s.checkSchemas(final, "first", "second")
		s.checkSchemas(d.saved, "first", "lost")
	}
	d.t.Logf("%d records were acknowledged; with the receipts, %d remain and %d were saved", len(acked), len(final), len(d.saved))
}
