package console

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/test/harness/proctest"
)

// deadLetters returns letters with ascending keys, from the 3 partitions of a topic in turns.
func deadLetters(source string, n int, value []byte) (records []*kgo.Record) {
	for i := range n {
		records = append(records, &kgo.Record{Key: fmt.Append(nil, i), Value: value, Headers: []kgo.RecordHeader{
			{Key: "__dlq.errors.topic", Value: []byte(source)}, {Key: "__dlq.errors.partition", Value: fmt.Append(nil, i%3)},
		}})
	}
	return records
}

func (c *cluster) count(t *testing.T, topic string) (n int) {
	must(c.admin.ListEndOffsets(t.Context(), topic)).Each(func(o kadm.ListedOffset) { n += int(o.Offset) })
	return n
}

// expectReturned checks that a topic has each of n dead letters once, in its partition and in order.
func (c *cluster) expectReturned(t *testing.T, topic string, n int) {
	t.Helper()
	if got := c.count(t, topic); got != n {
		t.Fatalf("%s has %d records, want %d", topic, got, n)
	}
	ctx, cancel := context.WithTimeout(t.Context(), proctest.Patience)
	defer cancel()
	for cl := c.client(t, kgo.ConsumeTopics(topic)); n > 0; {
		fetches := cl.PollFetches(ctx)
		check(t, fetches.Err())
		for r := range fetches.RecordsAll() {
			n--
			if string(r.Key) != fmt.Sprint(3*r.Offset+int64(r.Partition)) {
				t.Fatalf("offset %d of partition %d has letter %s", r.Offset, r.Partition, r.Key)
			}
		}
	}
}

func (w world) replay(t *testing.T, admin user) {
	const password = "support-7a1b-secret"
	w.createTopic(t, "mail", 3)
	w.createTopic(t, "dlq.mail", 1, deadLetters("mail", 120, []byte(`{"retry":true}`))...)
	w.produce(t, "dlq.mail", kgo.StringRecord(`{"retry":false}`), &kgo.Record{Headers: deadLetters("mail", 1, nil)[0].Headers})
	must(w.admin.AlterUserSCRAMs(t.Context(), nil, []kadm.UpsertSCRAM{{User: "support", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: password}}))
	w.run(t, "", "acl", "create", "--allow", "support", "--operation", "read", "--topic", "mail", "--topic", "dlq.mail")

	u := user{t, admin.tab, startConsole(t, w.BootstrapOf("SASL_PLAINTEXT"), "--sign-in").base}
	u.signIn("support", password)
	u.open("/topics/dlq.mail")
	u.submit("by", "field", "q", "retry=true || __dlq.errors.topic=mail")
	u.sees("121 matching records")
	u.click("Replay")
	u.submit("to", "nowhere")
	u.sees("TOPIC_AUTHORIZATION_FAILED")
	u.fill("to", "mail")
	u.inspect("replay-dialog")
	u.click("Count records")
	u.sees("120 records to replay, of 122 scanned", "Skipping 1 dead letter without")
	u.inspect("replay-ready")
	u.click("Start")
	u.sees("This writes 120 records to mail")
	u.submit("confirm", "mail")
	u.sees("Wrote 0 of 120 records", "Stopped before offset 0 of partition 0", "No permission to write to topic mail")
	u.inspect("replay-denied")
	w.expectReturned(t, "mail", 0)

	w.run(t, "", "acl", "create", "--allow", "support", "--producer", "--topic", "mail")
	u.click("Resume")
	u.submit("confirm", "mail")
	u.sees("Wrote 120 of 120 records", "done")
	w.expectReturned(t, "mail", 120)

	u.await(`!!(window.fetch = () => Promise.reject())`)
	u.click("Sign out")
	u.await(`$("#toast").textContent.includes("does not respond")`)
	u.open("/topics")
	u.click("Sign out")
	u.sees("Sign in")
	u.signIn("admin", adminPassword)
	u.open("/topics/dlq.mail/replays")
	u.sees("No replays")
}

func (w world) editAndResend(t *testing.T, u user) {
	trace := "IllegalStateException: " + markup + strings.Repeat("\n\tat shop.Checkout.pay(Checkout.java:42)", 12) + "\nCaused by: timeout"
	w.createTopic(t, "carts", 4)
	check(t, w.client(t, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.DefaultProduceTopic("carts")).ProduceSync(t.Context(), &kgo.Record{
		Partition: 3, Key: []byte{0, 0, 0x30, 0x39}, Value: []byte("\n" + `{"ship":{"city":"M\u00fcnchen"},"total":-1}`),
		Headers: []kgo.RecordHeader{{Key: "trace", Value: []byte(trace)}, {Key: "attempt", Value: []byte{0, 7}}},
	}, &kgo.Record{Partition: 3, Key: []byte{0, 0, 0, 1}}).FirstErr())

	u.open("/topics/carts")
	u.fill("key-as", "int", "headers-as", "int")
	u.seesKeys("1", "12345")
	u.click("Tombstones only")
	u.seesKeys("1", "1")
	u.click("Tombstones only")
	u.submit("q", `"city": "München"`)
	u.seesKeys("12345", "12345")
	u.await(`location.search.includes("key-as=int") && $("[href*=csv]").href.includes("q=")`)
	for label, want := range map[string]string{"JSON Lines": `"key":12345,"valueFormat":"JSON","value":{"ship":{"city":"München"}`, "CSV": `,"12345","number",`} {
		if got := u.download(label); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", label, got, want)
		}
	}

	u.open(strings.TrimPrefix(u.await(`$("[data-record]").href`), u.base))
	u.sees("12345", "attempt 7", "München")
	u.misses("Caused by")
	u.await(`!$(".headers summary").click() && !$$(".fold")[1].click()`)
	u.sees("Caused by: timeout", `"total": -1`)
	u.misses("München")
	u.inspect("record-folded")
	u.submit("to", "carts")
	u.sees("Wrote offset 2 to partition 3")
	u.click("Edit before resending")
	u.click("Remove trace")
	u.fill("value", `{"total":1}`, "headers", "fixed=yes")
	u.inspect("record-edit")
	u.click("Resend")
	u.sees("Wrote offset 3 to partition 3")
	records := w.consume(t, "carts", 4)
	content := func(r *kgo.Record) string { return fmt.Sprintf("%q %s %q", r.Key, r.Value, r.Headers) }
	if content(records[2]) != content(records[0]) || content(records[3]) != `"\x00\x0009" {"total":1} [{"attempt" "\x00\a"} {"fixed" "yes"}]` {
		t.Errorf("resent %s and %s", content(records[2]), content(records[3]))
	}
}

// TestLargeReplay interrupts and resumes the replay of more data than the console may hold in memory.
func TestLargeReplay(t *testing.T) {
	if testing.Short() {
		t.Skip("writes more than 1 GiB")
	}
	const letters, size = 100_000, 4096
	c := startCluster(t, 1)
	value := []byte(strings.Repeat("x", size))
	c.createTopic(t, "dlq.jobs", 1, deadLetters("jobs", letters, value)...)
	throttle := func() { c.run(t, "", "quota", "set", "producer_byte_rate=200000", "--user", "ANONYMOUS") }
	release := func() { c.run(t, "", "quota", "delete", "producer_byte_rate", "--user", "ANONYMOUS") }

	t.Run("console", func(t *testing.T) {
		c.createTopic(t, "jobs", 3)
		served := startConsole(t, c.Bootstrap(), "--allow-anonymous")
		u := user{t, startBrowser(t), served.base}
		throttle()
		u.open("/topics/dlq.jobs")
		u.click("Replay")
		u.submit("to", "jobs")
		u.click("Start")
		u.submit("confirm", "jobs")
		u.await(`$("[data-state=running] progress").value > 1`)
		u.photograph("replay-running", "light")
		u.click("Stop")
		u.sees("Stopped before offset")
		if reported := must(strconv.Atoi(u.await(`$("progress").value`))); reported != c.count(t, "jobs") {
			t.Errorf("the page reports %d records, but %d were written", reported, c.count(t, "jobs"))
		}
		release()
		u.click("Resume")
		u.submit("confirm", "jobs")
		u.sees("Wrote 100,000 of 100,000 records")
		c.expectReturned(t, "jobs", letters)
		var peakKiB int
		if _, err := fmt.Sscanf(served.peakMemory(), "VmHWM: %d", &peakKiB); err == nil && peakKiB<<10 > letters*size/2 { // only on Linux
			t.Error("the console has used more memory than half of the data")
		}
		t.Log(served.peakMemory())
	})

	t.Run("command", func(t *testing.T) {
		_, _ = c.admin.DeleteTopic(t.Context(), "jobs") // if the console's test has run
		c.run(t, "", "topic", "create", "jobs", "-p", "3")
		c.kafka.PurgeTopicsFromClient("jobs")
		throttle()
		args := []string{"replay", "dlq.jobs", "--to", "jobs", "--yes", "--format", "json", "--timeout", "1m"}
		cmd := c.command(t, args...)
		out := must(cmd.StdoutPipe())
		check(t, cmd.Start())
		eventually(t, "the first copies", func() bool { return c.count(t, "jobs") > 1 })
		check(t, cmd.Process.Signal(os.Interrupt))
		var report struct {
			Written int
			Resume  string
		}
		check(t, json.NewDecoder(out).Decode(&report))
		if err := cmd.Wait(); err == nil || report.Written != c.count(t, "jobs") {
			t.Errorf("the command reports %+v, %v, but %d records were written", report, err, c.count(t, "jobs"))
		}
		release()
		c.run(t, "", append(args, "--resume", report.Resume)...)
		c.expectReturned(t, "jobs", letters)
	})
}
