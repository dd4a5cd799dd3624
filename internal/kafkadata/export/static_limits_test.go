package export_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/kafkadata/export"
	"github.com/chronik-stream/chronik/internal/metadata"
)

func TestStaticLinesKeepWithinKafkasLimits(t *testing.T) {
	for given, want := range map[string]string{
		"queued.max.request.bytes=33554432":              "queued.max.request.bytes=104857600",
		"connections.max.idle.ms=0":                      "connections.max.idle.ms=101",
		"replica.lag.time.max.ms=400":                    "replica.lag.time.max.ms=500",
		"replica.fetch.wait.max.ms=40000":                "replica.socket.timeout.ms=40000",
		"group.share.max.share.sessions=100":             "group.share.max.share.sessions=200",
		"log.cleaner.threads=0":                          "log.cleaner.threads=1",
		"log.cleaner.threads=256":                        "log.cleaner.dedupe.buffer.size=268435712",
		"log.index.size.max.bytes=8":                     "log.index.size.max.bytes=36",
		"max.connections.per.ip.overrides=[::1]:5":       "max.connections.per.ip.overrides=::1:5",
		"max.connections.per.ip.overrides=a:1, b:2":      "",
		"offsets.topic.compression.codec=5":              "offsets.topic.compression.codec=0",
		"offsets.topic.compression.codec=4":              "",
		"group.consumer.migration.policy=off":            "group.consumer.migration.policy=disabled",
		"group.coordinator.rebalance.protocols=consumer": "group.coordinator.rebalance.protocols=consumer,classic",
		"cordoned.log.dirs=/former":                      "cordoned.log.dirs=*",
		"cordoned.log.dirs=*":                            "",
		"queued.max.request.bytes=-1":                    "",
		"connections.max.idle.ms=-1":                     "",
		"replica.fetch.wait.max.ms=20000":                "",
	} {
		name, value, _ := strings.Cut(given, "=")
		cfg, err := config.Load(config.Sources{Environ: []string{"CHRONIK_" + strings.ToUpper(strings.ReplaceAll(name, ".", "_")) + "=" + value}})
		check(t, err)
		findings := fmt.Sprint(export.StaticSettings(cfg, translate(t)))
		if strings.Contains(findings, "Kafka would fail") != (want != "") || !strings.Contains(findings, "add "+want) ||
			strings.Count(findings, "add "+name+"=") != 1 {
			t.Errorf("%s: findings %s, want %q", given, findings, want)
		}
	}
}

func TestShortSessionGetsAHeartbeatInterval(t *testing.T) {
	const session = "CHRONIK_BROKER_SESSION_TIMEOUT_MS="
	for given, want := range map[string]bool{
		"":               false,
		session + "1500": true,
		session + "4000": false,
		session + "1500 CHRONIK_BROKER_HEARTBEAT_INTERVAL_MS=300": false,
	} {
		cfg, err := config.Load(config.Sources{Environ: strings.Fields(given)})
		check(t, err)
		findings := fmt.Sprint(export.StaticSettings(cfg, translate(t)))
		if strings.Contains(findings, "add broker.heartbeat.interval.ms=100 ") != want || strings.Contains(findings, "too short") != want {
			t.Errorf("%q: findings %s", given, findings)
		}
	}
}

func TestStaticLinesFitTheDynamicSettings(t *testing.T) {
	const perIP, placeholder = "max.connections.per.ip", "add max.connections.per.ip.overrides=0.0.0.0:0 "
	for _, c := range []struct{ static, broker, name, value, want, unwanted string }{
		{"LOG_CLEANER_DEDUPE_BUFFER_SIZE=2097152", "1", "log.cleaner.threads", "4", "add log.cleaner.dedupe.buffer.size=4194308 ", perIP},
		{"MAX_CONNECTIONS_PER_IP=9", "", perIP, "0", placeholder, "add " + perIP + "=0"},
		{"MAX_CONNECTIONS_PER_IP=9", "1", perIP, "0", placeholder, "add " + perIP + "=0"},
		{"MAX_CONNECTIONS_PER_IP=0", "1", perIP + ".overrides", "a:1", placeholder, "add " + perIP + "=1"},
		{"MAX_CONNECTIONS_PER_IP=0", "", perIP, "7", "add " + perIP + "=7 ", "overrides"},
		{"MAX_CONNECTIONS_PER_IP_OVERRIDES=a:1", "", perIP, "0", "addresses of all nodes", placeholder},
	} {
		cfg, err := config.Load(config.Sources{Environ: []string{"CHRONIK_" + c.static}})
		check(t, err)
		r := metadata.Resource{Type: metadata.ResourceBroker, Name: c.broker, Configs: map[string]string{c.name: c.value}}
		findings := fmt.Sprint(export.StaticSettings(cfg, translate(t, r.Record())))
		if !strings.Contains(findings, c.want) || strings.Contains(findings, c.unwanted) {
			t.Errorf("%+v: findings %s", c, findings)
		}
	}
}
