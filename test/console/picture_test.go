package console

import (
	"math"
	"net/url"
	"os"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// TestPicture takes the picture for the README, of a cluster under a simulated load.
func TestPicture(t *testing.T) {
	if os.Getenv("TEST_SCREENSHOTS") == "" {
		t.Skip("set TEST_SCREENSHOTS")
	}
	c := startCluster(t, 3)
	rates := map[string]float64{"page-views": 46, "orders": 19, "payments": 12}
	second := func(topic string, at time.Time) []*kgo.Record {
		x := float64(at.Unix())
		records := orders(int(rates[topic] * (1 + 0.3*math.Sin(x/400) + 0.15*math.Sin(x/(40+rates[topic])))))
		for _, r := range records {
			r.Timestamp = at
		}
		return records
	}
	now := time.Now()
	for topic := range rates {
		var past []*kgo.Record
		for at := now.Add(-time.Hour); at.Before(now); at = at.Add(time.Second) {
			past = append(past, second(topic, at)...)
		}
		c.createTopic(t, topic, 6, past...)
	}
	for group, topic := range map[string]string{"analytics": "page-views", "fulfillment": "orders", "billing": "payments"} {
		c.run(t, "", "group", "reset", group, "--topic", topic, "--to-latest", "--execute")
		if group != "billing" {
			consumer := c.command(t, "consume", topic, "-g", group, "--follow")
			check(t, consumer.Start())
			t.Cleanup(func() { _ = consumer.Wait() })
		}
	}
	loadUntil := func(end time.Time) {
		for ; now.Before(end); now = now.Add(time.Second) {
			time.Sleep(time.Until(now))
			for topic := range rates {
				c.produce(t, topic, second(topic, now)...)
			}
		}
	}
	u := user{t, startBrowser(t), startConsole(t, c.BootstrapOf("SASL_PLAINTEXT"), "--sign-in").base}
	loadUntil(time.Now().Add(5 * time.Second))
	u.signIn("admin", adminPassword)
	loadUntil(time.Now().Add(55 * time.Second))
	u.inspect("console")
	for _, page := range []string{"topics", "groups", "group?id=billing"} {
		u.open("/" + page)
		u.inspect("busy-" + url.QueryEscape(page))
	}
}
