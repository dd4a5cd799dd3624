package config

import (
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"
	"testing"
)

// A property that the product reads nowhere does nothing, whatever its documentation promises: it
// must say so (NoEffect), and one that says so must not be read.
func TestWhatPropertiesPromiseIsRead(t *testing.T) {
	if testing.Short() {
		t.Skip("searches all source files")
	}
	read := selectors(t)
	var s Settings
	var topic Topic
	names := func(v any) map[any]string {
		m := map[any]string{}
		e := reflect.ValueOf(v).Elem()
		for i := range e.NumField() {
			m[e.Field(i).Addr().Interface()] = e.Type().Field(i).Name
		}
		return m
	}
	settings, topics := names(&s), names(&topic)
	maps.Copy(settings, names(&s.Backup))
	maps.Copy(settings, names(&s.Tiering))
	maps.Copy(settings, names(&s.Tiering.Options))
	maps.Copy(settings, names(&s.Restore))
	maps.Copy(settings, names(&s.Restore.Source))
	through := map[string][]*Property{} // the topic properties that take their default from a field
	for _, p := range TopicProperties() {
		if p.from != nil {
			name := settings[p.from(&s)]
			through[name] = append(through[name], p)
		}
		check(t, "topic config "+p.Name, p.NoEffect, read[topics[p.topic(&topic)]] || topicMethods[p.Name])
	}
	for _, p := range Properties() {
		if p.field == nil {
			check(t, p.Name, p.NoEffect, p.bounds != "" || brokerMethods[p.Name] || read[p.Name] || readForGroups(read, p.Name))
			continue
		}
		name := settings[p.field(&s)]
		used := read[name] || brokerMethods[p.Name]
		for _, tp := range through[name] {
			used = used || read[topics[tp.topic(&topic)]] || topicMethods[tp.Name]
		}
		check(t, p.Name, p.NoEffect, used)
	}
}

// readForGroups reports whether the group coordinator reads a property. It omits the prefix "group.", and in code that
// the group types share, also the type.
func readForGroups(read map[string]bool, name string) bool {
	name, ok := strings.CutPrefix(name, "group.")
	kind, rest, _ := strings.Cut(name, ".")
	return ok && (read[name] || read[rest] && (kind == "consumer" || kind == "streams" || kind == "share"))
}

func check(t *testing.T, what, noEffect string, used bool) {
	t.Helper()
	switch {
	case noEffect == "" && !used:
		t.Errorf("%s is read nowhere, but does not say that it has no effect", what)
	case noEffect != "" && used:
		t.Errorf("%s is read, but says: %s", what, noEffect)
	}
}

// Fields that are read through methods or constants of this package, or for another property.
var (
	topicMethods = map[string]bool{
		"cleanup.policy": true, "min.insync.replicas": true, "message.timestamp.type": true, "produce.validation": true, "write.caching": true, "remote.storage.enable": true,
		"leader.replication.throttled.replicas": true, "follower.replication.throttled.replicas": true,
		"local.retention.ms": true, "local.retention.bytes": true, "remote.copy.lag.ms": true, "remote.copy.lag.bytes": true, "remote.log.delete.on.disable": true,
		"retention.future.timestamps": true,
	}
	brokerMethods = map[string]bool{
		"kafka.port": true, "bind.addr": true, "advertised.addr": true, "raft.addr": true, "raft.advertised.port": true, // addresses: Listeners, RaftListenAddr
		"listeners": true, "advertised.listeners": true, "listener.security.protocol.map": true, "inter.broker.listener.name": true, "security.inter.broker.protocol": true, "raft.new.nodes": true,
		"log.roll.hours": true, "log.roll.jitter.hours": true, "log.retention.minutes": true, "log.retention.hours": true,
		"log.flush.scheduler.interval.ms": true, "process.roles": true, "mirror.source.dir": true, KerberosRules: true,
		"group.share.record.lock.duration.ms": true, "group.share.delivery.count.limit": true, "group.share.partition.max.record.locks": true,
	}
)

// selectors returns every name behind a dot in the product outside this package, and every property that a text there names.
func selectors(t *testing.T) map[string]bool {
	t.Helper()
	var files []string
	err := filepath.WalkDir("..", func(path string, d fs.DirEntry, err error) error {
		if strings.HasSuffix(path, ".go") && !strings.HasPrefix(filepath.ToSlash(path), "../testutil/") {
			files = append(files, path)
		}
		return err
	})
	if err != nil || len(files) == 0 {
		t.Fatalf("no sources: %v", err)
	}
	selector, quoted := regexp.MustCompile(`\.([A-Z][A-Za-z0-9]*)`), regexp.MustCompile(`(?:[sS]etting|value|\.text|\.number|\.millis|\.property|Config\(\)\.Lookup)\("(?:plain\.)?([a-z.]+)"\)|\w, "([a-z.]+)"\)`)
	read := map[string]bool{}
	for _, f := range files {
		// The export reads properties only to pass them on to Kafka.
		if dir := filepath.Base(filepath.Dir(f)); strings.HasSuffix(f, "_test.go") || dir == "config" || dir == "export" {
			continue
		}
		text, err := os.ReadFile(f)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range selector.FindAllStringSubmatch(string(text), -1) {
			read[m[1]] = true
		}
		for _, m := range quoted.FindAllStringSubmatch(string(text), -1) {
			read[m[1]], read[m[2]] = true, true
		}
	}
	return read
}
