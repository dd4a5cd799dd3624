package export_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/kafkadata/export"
)

func TestStaticLinesKeepWithinKafkasLimits(t *testing.T) {
	for given, want := range map[string]string{
		"queued.max.request.bytes=33554432":         "queued.max.request.bytes=104857600",
		"connections.max.idle.ms=0":                 "connections.max.idle.ms=101",
		"replica.lag.time.max.ms=400":               "replica.lag.time.max.ms=500",
		"replica.fetch.wait.max.ms=40000":           "replica.socket.timeout.ms=40000",
		"group.share.max.share.sessions=100":        "group.share.max.share.sessions=200",
		"log.cleaner.threads=0":                     "log.cleaner.threads=1",
		"log.cleaner.threads=256":                   "log.cleaner.dedupe.buffer.size=268435456",
		"log.index.size.max.bytes=8":                "log.index.size.max.bytes=36",
		"max.connections.per.ip.overrides=[::1]:5":  "max.connections.per.ip.overrides=::1:5",
		"max.connections.per.ip.overrides=a:1, b:2": "",
		"queued.max.request.bytes=-1":               "",
		"connections.max.idle.ms=-1":                "",
		"replica.fetch.wait.max.ms=20000":           "",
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
