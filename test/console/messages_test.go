package console

import (
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"
)

// orders returns records of the last hour, a second apart.
func orders(n int) (records []*kgo.Record) {
	start, cities := time.Now().Add(-time.Hour), []string{"Berlin", "Lagos", "Osaka", "Quito"}
	for i := range n {
		records = append(records, &kgo.Record{
			Key: fmt.Appendf(nil, "order-%d", i), Timestamp: start.Add(time.Duration(i) * time.Second),
			Value:   fmt.Appendf(nil, `{"id":%d,"ship":{"city":%q},"total":%d.5,"paid":true,"items":["book","lamp"]}`, i, cities[i%4], i*37%200),
			Headers: []kgo.RecordHeader{{Key: "trace", Value: fmt.Appendf(nil, "t%03d", i)}},
		})
	}
	return records
}

// filler returns JSON records of 1 KiB.
func filler(n int) (records []*kgo.Record) {
	for i := range n {
		words := strings.Repeat(rand.Text()+" the quick brown fox ", 22)
		records = append(records, kgo.SliceRecord(fmt.Appendf(nil, `{"note":"%.1000s","id":%8d}`, words, i)))
	}
	return records
}

// seesKeys waits for the keys of the first and the last result.
func (u user) seesKeys(first, last string) {
	u.t.Helper()
	u.await(`$$("td.key")[0].innerText === %s && $$("td.key").at(-1).innerText === %s`, first, last)
}

func (u user) download(label string) string {
	u.t.Helper()
	return u.await(`fetch($$("a").findLast(a => a.innerText === %s).href).then(r => r.text())`, label)
}

func (w world) search(t *testing.T, u user) {
	records := orders(400)
	w.createTopic(t, "orders", 3, records...)
	u.open("/topics/orders")
	u.seesKeys("order-399", "order-350")
	u.inspect("messages")
	u.press("jj\r")
	u.sees(`"id": 398`, "trace t398")
	u.inspect("record")
	u.click("Close")
	u.click("Next")
	u.seesKeys("order-349", "order-300")
	u.click("Oldest")
	u.seesKeys("order-0", "order-49")
	u.submit("from", records[100].Timestamp.Format(time.RFC3339))
	u.seesKeys("order-100", "order-149")
	one := records[200]
	u.submit("partitions", fmt.Sprint(one.Partition), "from", fmt.Sprint(one.Offset), "until", fmt.Sprint(one.Offset+1))
	u.seesKeys("order-200", "order-200")

	u.open("/topics/orders")
	u.submit("q", "LAGOS")
	u.sees("100 matching records", "Scanned 400 records")
	u.submit("in", "headers", "q", "t007")
	u.seesKeys("order-7", "order-7")
	u.submit("by", "regexp", "in", "key", "q", "(")
	u.sees("Invalid regular expression")
	u.submit("q", `-1\d$`)
	u.seesKeys("order-19", "order-10")
	u.submit("by", "field", "in", "value", "q", "ship.city=Osaka && id>=100")
	u.sees("75 matching records")
	u.do(chromedp.Reload())
	u.sees("75 matching records")
	u.inspect("search")

	w.createTopic(t, "osaka", 1)
	w.run(t, u.download("Export"), "produce", "osaka", "--json")
	lines := func(args ...string) []string {
		return slices.Sorted(strings.Lines(w.run(t, "", append([]string{"consume", "-f", `%T %k %s %h\n`}, args...)...)))
	}
	if got, want := lines("osaka"), lines("orders", "--where", "ship.city=Osaka", "--where", "id>=100"); len(got) != 75 || !slices.Equal(got, want) {
		t.Errorf("exported %q, want %q", got, want)
	}

	u.open("/topics/orders?order=live&q=fresh")
	u.sees("Waiting for records")
	w.produce(t, "orders", kgo.KeyStringRecord("a", "fresh"), kgo.KeyStringRecord("b", "stale"))
	u.seesKeys("a", "a")
	w.produce(t, "orders", &kgo.Record{Key: []byte("c"), Value: []byte("fresh"), Timestamp: one.Timestamp})
	u.seesKeys("c", "a")
}

// cancel stops a search that a quota slows down.
func (w world) cancel(t *testing.T, u user) {
	w.createTopic(t, "logs", 1, filler(16<<10)...)
	w.run(t, "", "quota", "set", "consumer_byte_rate=200000", "--user", "ANONYMOUS", "--client", "chronik-console")
	defer w.run(t, "", "quota", "delete", "consumer_byte_rate", "--user", "ANONYMOUS", "--client", "chronik-console")
	u.base = startConsole(t, w.Bootstrap(), "--allow-anonymous").base
	u.open("/topics/logs?q=fox")
	u.await(`$("#results progress").position > 0`)
	u.inspect("searching")
	u.click("Stop")
	u.sees("Stopped", "Scanned")
	u.await(`$("#results progress").position < 1 && stream.readyState === EventSource.CLOSED`)
}

func (w world) produceAndResend(t *testing.T, u user) {
	w.createTopic(t, "failed", 2)
	w.createTopic(t, "retry", 1)
	u.open("/topics/failed")
	u.click("Produce record")
	u.submit("key", markup, "value", "line\n"+markup, "headers", "<b>="+markup, "value-encoding", "JSON", "partition", "1")
	u.sees("not valid JSON")
	u.inspect("produce")
	u.fill("value-encoding", "text")
	u.click("Produce")
	u.sees("Wrote offset 0 to partition 1")
	u.seesKeys(markup, markup)
	u.press("j\r")
	u.sees("<b> " + markup)
	u.inspect("record-markup")
	u.submit("to", "nowhere")
	u.sees("does not exist")
	u.submit("to", "retry")
	for _, topic := range []string{"failed", "retry"} {
		r := w.consume(t, topic, 1)[0]
		if string(r.Key) != markup || string(r.Value) != "line\n"+markup || r.Headers[0].Key != "<b>" || string(r.Headers[0].Value) != markup {
			t.Errorf("%s has %q, %q, %q", topic, r.Key, r.Value, r.Headers)
		}
	}
}

func (w world) formats(t *testing.T, u user) {
	avroSchema := `{"type":"record","name":"City","fields":[{"name":"city","type":"string"}]}`
	w.registry.SeedSchema("a", 1, 1, sr.Schema{Schema: avroSchema})
	w.registry.SeedSchema("p", 1, 2, sr.Schema{Type: sr.TypeProtobuf, Schema: `syntax = "proto3"; message City { string city = 1; } // ` + markup})
	w.registry.SeedSchema("j", 1, 3, sr.Schema{Type: sr.TypeJSON, Schema: `{"type":"object"}`})
	w.run(t, "", "topic", "create", "mixed", "-p", "1", "-r", "3", "-c", "max.message.bytes=16MiB")
	producer := w.client(t, kgo.DefaultProduceTopic("mixed"), kgo.ProducerBatchMaxBytes(16<<20))
	cases := []struct{ name, value, shown string }{
		{"avro", "\x00\x00\x00\x00\x01\x08Lima", `"city": "Lima"`},
		{"protobuf", "\x00\x00\x00\x00\x02\x00\x0a\x04Lima", `"city": "Lima"`},
		{"json-schema", "\x00\x00\x00\x00\x03" + `{"city":"Lima"}`, `"city": "Lima"`},
		{"wrong-schema", "\x00\x00\x00\x00\x01\x7eLi", "does not match schema 1"},
		{"invalid-utf8", "caf\xe9\xff", "63 61 66 e9 ff"},
		{"large", `["` + strings.Repeat("large ", 10<<20/6) + `"]`, "Only the beginning is shown"},
	}
	for i, c := range cases {
		check(t, producer.ProduceSync(t.Context(), kgo.KeyStringRecord(c.name, c.value)).FirstErr())
		u.open(fmt.Sprintf("/topics/mixed/record?partition=0&offset=%d", i))
		u.sees(c.shown)
		if c.name == "protobuf" {
			u.click("Show schema 2")
			u.sees(markup)
		}
		u.inspect("record-" + c.name)
	}
	if got := u.download("Download"); got != cases[len(cases)-1].value {
		t.Errorf("the download of %d bytes differs from the record", len(got))
	}
	if got := w.run(t, "", "consume", "mixed", "--schema-registry", w.registry.URL(), "--contains", `city":"lima`, "-n", "3"); got != strings.Repeat(`{"city":"Lima"}`+"\n", 3) {
		t.Errorf("consume printed %q", got)
	}

	w.registry.Close()
	w.produce(t, "mixed", kgo.KeyStringRecord("registry-down", "\x00\x00\x00\x00\x09abc"), &kgo.Record{Key: []byte("tombstone")})
	u.open("/topics/mixed")
	u.sees("Cannot reach the schema registry", "Avro", "Protobuf", "JSON Schema", "10.0 MiB")
	u.inspect("formats")
	u.submit("by", "field", "q", "city=Lima")
	u.sees("3 matching records")

	file := filepath.Join(t.TempDir(), "city.avsc")
	check(t, os.WriteFile(file, []byte(avroSchema), 0o600))
	u.base = startConsole(t, w.Bootstrap(), "--allow-anonymous", "--value-schema", "mixed="+file).base
	u.open("/topics/mixed/record?partition=0&offset=0")
	u.sees(`"city": "Lima"`, "city.avsc")
}
