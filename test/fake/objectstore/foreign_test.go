package objectstore

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/objectstore/storetest"
	"github.com/chronik-stream/chronik/internal/schema"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

func TestARestoredTopicNeedsItsSchemas(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		shared := newStore("shared")
		startRegistry := func(id string) *cluster {
			return start(t, withProperties(setup{store: shared}, "cluster.id", id, "registry.listeners", testcluster.RegistryListener))
		}
		source := startRegistry("source")
		for i, name := range []string{"same", "conflicting", "unknown"} {
			source.wantSchemaID(name, i+1)
		}
		for name, id := range map[string]int32{"same": 1, "conflicting": 2, "unknown": 3, "binary": 1000} {
			source.CreateTopic(name, 1, 1)
			source.Produce(name, 0, "text", string(schema.AppendPrefix(nil, id)))
		}
		source.backUp()
		source.wantWarnings(&restoreRequest{Topic: "conflicting", NewName: "own"})
		source.Kill()

		c := startRegistry("target")
		wantRejected := func(topic, want string) {
			t.Helper()
			if _, err := c.tryRestore(c.Kafka, &restoreRequest{Topic: topic, Cluster: "source"}); !strings.Contains(fmt.Sprint(err), want) {
				t.Errorf("restoring %s: %v, want %q", topic, err, want)
			}
		}
		wantRejected("same", "schema 1 is unknown")
		c.wantSchemaID("same", 1)
		c.wantSchemaID("local", 2)
		wantRejected("conflicting", "ID 2 names another schema")
		wantRejected("unknown", "schema 3 is unknown")
		c.wantWarnings(&restoreRequest{Topic: "same", Cluster: "source"})
		c.wantWarnings(&restoreRequest{Topic: "binary", Cluster: "source"})
		c.wantWarnings(&restoreRequest{Topic: "conflicting", Cluster: "source", AllowSchemaMismatch: true})
	})
}

func TestARestoreKeepsTheDefaultsThatRetainRecords(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		shared := newStore("shared")
		source := start(t, withProperties(setup{store: shared}, "cluster.id", "source", "log.retention.hours", "-1", "log.retention.bytes", "1000000"))
		source.CreateTopic("inherits", 1, 1)
		source.CreateTopic("overrides", 1, 1, "retention.ms=5000")
		source.backUp()
		source.Kill()
		want := func(got, want map[string]string) {
			t.Helper()
			if !maps.Equal(got, want) {
				t.Errorf("the settings are %v, want %v", got, want)
			}
		}

		c := start(t, withProperties(setup{store: shared}, "cluster.id", "target", "log.cleanup.policy", "compact"))
		c.wantWarnings(&restoreRequest{Topic: "inherits", Cluster: "source"}, "cleanup.policy=delete", "retention.ms=-1")
		c.wantWarnings(&restoreRequest{Topic: "overrides", Cluster: "source"}, "cleanup.policy=delete")
		want(c.Image().TopicByName("inherits").Configs, map[string]string{"cleanup.policy": "delete", "retention.ms": "-1"})
		want(c.Image().TopicByName("overrides").Configs, map[string]string{"cleanup.policy": "delete", "retention.ms": "5000"})
		c.Kill()

		c = start(t, setup{from: shared})
		want(c.Image().Config(metadata.ResourceBroker, ""), map[string]string{"log.retention.ms": "-1"})
		c.Kill()
		c = start(t, withProperties(setup{from: shared}, "log.retention.hours", "1"))
		want(c.Image().Config(metadata.ResourceBroker, ""), nil)
	})
}

func TestARestoreNamesTheStoreOfBorrowedObjects(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		old, own := newStore("old"), newStore("own")
		first := start(t, withProperties(setup{store: old}, "cluster.id", "first"))
		history := first.createTiered("history", 1)
		first.backUp()
		tiered := manifest.Partition{Topic: first.Image().TopicByName("history").ID}.Prefix("second")
		first.Kill()
		own.Inject(storetest.Rule{Ops: storetest.Put, Key: tiered, Mode: storetest.Fail})
		second := start(t, withProperties(setup{store: own, from: old}, "cluster.id", "second"))
		second.awaitRestored()
		second.backUp()
		second.Kill()

		c := start(t, setup{store: newStore("next"), from: own})
		c.awaitPending("history", func(p *adminv1.PartitionRestore) bool {
			return len(p.GetLost()) > 0 && strings.Contains(p.GetError(), old.url) && strings.Contains(p.GetError(), "directory first/")
		})
		for _, key := range old.keys(t, "first/") {
			c.Must(objectstore.PutBytes(c.Ctx, own, key, old.read(t, key)))
		}
		c.awaitRestored()
		c.wantKeys("history", 0, history...)
	})
}
