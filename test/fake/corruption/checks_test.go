package corruption

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"path"
	"regexp"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/node/adminhttp"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
)

// moveAndVerify reassigns the partitions while the victim has its role, and then reads and writes on each replica.
func (t *trial) moveAndVerify() error {
	r := t.row.role
	if err := t.lead(r.before); err != nil {
		return err
	}
	if r.single() && !t.row.kind.records { // the reassignment removes this replica
		if err := t.verify(); err != nil {
			return err
		}
	}
	for i, leader := range r.after {
		replicas := slices.Concat(r.after[i:], r.after[:i])
		for _, step := range []func() error{
			func() error { return t.move(replicas) },
			func() error { return t.lead(replicas) },
			t.verify,
		} {
			if err := step(); err != nil {
				return fmt.Errorf("with leader %d: %w", leader, err)
			}
		}
	}
	return eventually(func() error { return errors.Join(t.replicasEqual(), t.health(t.victim)) })
}

// verify checks that the leaders accept writes, return all records, and find them by timestamp.
func (t *trial) verify() error {
	if err := errors.Join(t.produce(1, partitions...), t.consume()); err != nil {
		return err
	}
	for _, r := range t.want[orders] {
		found, err := t.admin.ListOffsetsAfterMilli(t.ctx(), r.Timestamp.UnixMilli(), r.Topic)
		if got, _ := found.Lookup(r.Topic, r.Partition); err != nil || got.Offset != r.Offset {
			return errors.Join(err, fmt.Errorf("the timestamp of offset %d leads to %+v", r.Offset, got))
		}
	}
	return nil
}

// consume returns an error if a consumer gets stuck. A wrong or skipped record fails the test in any case.
func (t *trial) consume() error {
	client := t.cluster.Client("client", kgo.ConsumeTopics(orders.topic, prices.topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	defer client.Close()
	left := maps.Clone(t.want)
	for ctx := t.ctx(); len(left) > 0 && ctx.Err() == nil; {
		for got := range client.PollFetches(ctx).RecordsAll() {
			p := partition{got.Topic, got.Partition}
			if len(left[p]) == 0 {
				t.Fatalf("%s has the extra record %q at offset %d", p, got.Value, got.Offset)
			}
			if want := left[p][0]; got.Offset != want.Offset || !bytes.Equal(got.Value, want.Value) {
				t.Fatalf("%s has %q at offset %d, want %q at %d", p, got.Value, got.Offset, want.Value, want.Offset)
			}
			left[p] = left[p][1:]
			if len(left[p]) == 0 {
				delete(left, p)
			}
		}
	}
	var stuck error
	for p, records := range left {
		stuck = errors.Join(stuck, fmt.Errorf("a consumer of %s is stuck at offset %d", p, records[0].Offset))
	}
	return stuck
}

// replicasEqual compares the stored batches. Replicas may differ in their segment boundaries, in the empty batches
// that compaction leaves there, and below the log start.
func (t *trial) replicasEqual() error {
	for _, p := range partitions {
		var first []byte
		for i, id := range t.row.role.after {
			var stored []byte
			n := t.cluster.Node(id)
			for _, name := range t.glob(n, p.String()+"/*.log") {
				rest, err := vfs.ReadFile(n.Files(), name)
				for err == nil && len(rest) > 0 {
					var b record.Batch
					if b, rest, err = record.Next(rest); err == nil && b.Count() != 0 && (p != neighbor || b.LastOffset() >= t.want[p][0].Offset) {
						stored = append(stored, b...)
					}
				}
				if err != nil {
					return fmt.Errorf("%s on node %d: %w", name, id, err)
				}
			}
			if i == 0 {
				first = stored
			} else if !bytes.Equal(stored, first) {
				return fmt.Errorf("%s differs between nodes %d and %d", p, t.row.role.after[0], id)
			}
		}
	}
	return nil
}

func (t *trial) health(n *testcluster.Node) error {
	client := http.Client{Transport: &http.Transport{DialContext: t.cluster.Net.Host("client").DialContext, DisableKeepAlives: true}}
	resp, err := client.Get("http://" + n.Name + ":9644/healthz?format=json")
	testcluster.Must(t, err)
	defer resp.Body.Close()
	if resp.StatusCode == http.StatusOK {
		return nil
	}
	var report adminhttp.Report
	testcluster.Must(t, json.NewDecoder(resp.Body).Decode(&report))
	var failed []string
	for _, check := range report.Checks {
		if !check.OK {
			failed = append(failed, check.Error)
		}
	}
	return fmt.Errorf("%s is unhealthy: %q", n.Name, failed)
}

// checkReported checks that the victim reports a log with lost records.
func (t *trial) checkReported(symptom error) {
	if err := t.health(t.victim); err == nil || !lossReport.MatchString(err.Error()) {
		t.Fatalf("%v, but the health check reports no loss: %v", symptom, err)
	}
}

// checkKept checks that the given values are still on a disk.
func (t *trial) checkKept(intact map[string]bool) {
	kept := t.valuesOnDisk()
	for value := range intact {
		if !kept[value] && value != t.deleted {
			t.Errorf("the intact record %s was destroyed", value)
		}
	}
}

// acceptLoss does what "repair-log --accept" does. The reassignment must then finish with all intact records.
func (t *trial) acceptLoss(intact map[string]bool) {
	testcluster.Must(t, t.victim.Stop())
	testcluster.Must(t, storage.ReplayWAL(t.victim.Files(), testcluster.DataDir))
	found, err := storage.FindCorruptLogs(t.victim.Files(), testcluster.DataDir, orders.String(), prices.String())
	testcluster.Must(t, err)
	for _, damage := range found {
		testcluster.Must(t, damage.Repair(t.victim.Files(), testcluster.DataDir))
	}
	for p, records := range t.want {
		t.want[p] = slices.DeleteFunc(records, func(r *kgo.Record) bool { return !intact[string(r.Value)] })
	}
	testcluster.Must(t, t.start())
	testcluster.Must(t, t.move(t.row.role.after))
	t.client.Close() // its sequence numbers may be ahead of the log
	t.client = t.producer()
	t.admin = kadm.NewClient(t.client)
	t.abortHanging()
	testcluster.Must(t, t.verify())
}

// abortHanging does what "txn abort" does, for a transaction whose marker was among the lost offsets.
func (t *trial) abortHanging() {
	set := kadm.TopicsSet{orders.topic: {orders.index: {}}}
	described, err := t.admin.DescribeProducers(t.ctx(), set)
	testcluster.Must(t, err)
	for _, p := range described.SortedProducers() {
		if p.CurrentTxnStartOffset >= 0 {
			_, err := t.admin.WriteTxnMarkers(t.ctx(), kadm.TxnMarkers{
				ProducerID: p.ProducerID, ProducerEpoch: p.ProducerEpoch, CoordinatorEpoch: max(p.CoordinatorEpoch, 0), Topics: set,
			})
			testcluster.Must(t, err)
		}
	}
}

var (
	value      = regexp.MustCompile(`value-\d{3}`)
	doomed     = regexp.MustCompile(`\.deleted$|-delete/|-stray/|^reserve$`)
	lossReport = regexp.MustCompile(`offline|corrupt|unreadable|cannot be read`)
	logDir     = regexp.MustCompile(`^(orders|prices|__transaction_state)-\d+/`)
)

// valuesOnDisk returns the values in all intact batches, wherever they are, unless their file awaits deletion.
func (t *trial) valuesOnDisk() map[string]bool {
	values := map[string]bool{}
	for _, n := range t.cluster.Nodes {
		for _, name := range slices.DeleteFunc(t.files(n, ""), doomed.MatchString) {
			if n != t.victim && !logDir.MatchString(name) {
				continue
			}
			file, _ := vfs.ReadFile(n.Files(), path.Join(testcluster.DataDir, name)) // a running node may have removed it
			for ; len(file) >= record.HeaderSize; file = file[1:] {
				if file[16] != record.Magic {
					continue
				}
				if b, _, err := record.Next(file); err == nil && b.Check() == nil {
					for _, v := range value.FindAll(b, -1) {
						values[string(v)] = true
					}
				}
			}
		}
	}
	return values
}

// checkKindsAreKnown keeps the sweep complete when a node learns to write another file.
func (t *trial) checkKindsAreKnown() {
	for _, name := range slices.DeleteFunc(t.files(t.victim, ""), neverRead.MatchString) {
		name = logDir.ReplaceAllString(name, "orders-0/")
		if !slices.ContainsFunc(kinds, func(k kind) bool { return t.matches(k.glob, name) }) {
			t.Errorf("the sweep does not cover %s; add it to kinds", name)
		}
	}
}
