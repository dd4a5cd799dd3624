package objectstore

import (
	"encoding/hex"
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/backup/point"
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

func TestARestoredTopicNeedsItsGUIDsEvenIfAllIDsAgree(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		shared := newStore("shared")
		startRegistry := func(id string) (_ *cluster, guid string) {
			c := start(t, withProperties(setup{store: shared}, "cluster.id", id, "registry.listeners", testcluster.RegistryListener))
			_, guid = c.registerSchema("orders", fmt.Sprintf(`{"properties":{"owner":%q}}`, id))
			return c, guid
		}
		source, guid := startRegistry("source")
		frame, err := hex.DecodeString("01" + strings.ReplaceAll(guid, "-", ""))
		source.Must(err)
		source.CreateTopic("orders", 1, 1)
		source.Produce("orders", 0, string(frame))
		source.backUp()
		source.Kill()

		c, _ := startRegistry("target")
		if _, err := c.tryRestore(c.Kafka, &restoreRequest{Topic: "orders", Cluster: "source"}); !strings.Contains(fmt.Sprint(err), guid+" is unknown") {
			t.Errorf("got %v, want a rejection that names the GUID", err)
		}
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

func TestARestoreKeepsTheEarlierDefaultsOfItsOwnCluster(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		c := start(t, setup{store: newStore("backups")})
		c.CreateTopic("t", 1, 1)
		c.CreateTopic("tiered", 1, 1, "remote.storage.enable=true")
		c.backUp()
		c.wantWarnings(&restoreRequest{Topic: "t", NewName: "unchanged"})
		c.removeTopic("tiered")
		c.set("log.retention.ms", "1000")
		c.set("log.cleanup.policy", "compact")
		c.wantWarnings(&restoreRequest{Topic: "t", NewName: "copy"}, "cleanup.policy=delete", "retention.ms=604800000")
		c.wantWarnings(&restoreRequest{Topic: "tiered"}, "cleanup.policy=delete", "retention.ms=604800000")
		want := map[string]string{"cleanup.policy": "delete", "retention.ms": "604800000"}
		if got := c.Image().TopicByName("copy").Configs; !maps.Equal(got, want) {
			t.Errorf("the settings are %v, want %v", got, want)
		}
	})
}

func TestARestoredTopicKeepsItsTrustInFutureTimestamps(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		const future = "retention.future.timestamps"
		c := start(t, setup{store: newStore("backups")})
		c.set("log."+future, "trust")
		c.CreateTopic("inherits", 1, 1)
		c.CreateTopic("overrides", 1, 1, future+"=ignore")
		c.backUp()
		c.wantWarnings(&restoreRequest{Topic: "inherits", NewName: "unchanged"})
		c.set("log."+future, "auto")
		c.wantWarnings(&restoreRequest{Topic: "overrides", NewName: "ignores"})
		c.wantWarnings(&restoreRequest{Topic: "inherits", NewName: "trusts"}, future+"=trust")
		if got := c.Image().TopicByName("trusts").Configs; got[future] != "trust" {
			t.Errorf("the settings are %v", got)
		}
	})
}

func TestTheDefaultsSurviveACorruptRoot(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		w := startWriter(t, 1, "backup.enable=false", "cluster.id=source", "log.cleanup.policy=compact")
		w.CreateTopic("t", 1, 1)
		w.backUp()
		w.backUp()
		points := w.points()
		w.Kill()
		w.store.corrupt(t, point.RootKey(points[1]))

		c := start(t, setup{from: w.store})
		if got := c.Image().Config(metadata.ResourceBroker, ""); got["log.cleanup.policy"] != "compact" {
			t.Errorf("the defaults of the restored cluster are %v", got)
		}
		c.Kill()
		c = start(t, withProperties(setup{store: w.store}, "cluster.id", "target"))
		c.wantWarnings(&restoreRequest{Topic: "t", Cluster: "source"}, "cleanup.policy=compact")
		w.store.corrupt(t, point.RootKey(points[0]))
		c.wantWarnings(&restoreRequest{Topic: "t", NewName: "unknown", Cluster: "source"}, "defaults at the time of the point are unknown")
	})
}

func TestATopicRestoreFromTheSourceOutlastsTheClusterRestore(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		w := startWriter(t, 1, "backup.enable=false", "cluster.id=source")
		for _, topic := range []string{"deleted", "kept"} {
			w.CreateTopic(topic, 1, 1)
			w.Produce(topic, 0, "a")
			w.backUp()
		}
		w.removeTopic("deleted")
		w.backUp()
		block := func(topic string) (heal func()) {
			key := w.archive.Ranges(w.log(w.points()[1], topic, 0), 0)[0].Key
			return w.store.Inject(storetest.Rule{Ops: storetest.Get, Key: key, Mode: storetest.Fail})
		}
		w.Kill()
		continueTopic, continueCluster := block("deleted"), block("kept")

		c := start(t, setup{store: newStore("own"), from: w.store})
		c.startRestore(&restoreRequest{Topic: "deleted", Cluster: "source"})
		continueCluster()
		c.AwaitImage("the end of the cluster restore", func(img *metadata.Image) bool { return !img.NeedsRestoreSource() })
		continueTopic()
		c.wantKeys("deleted", 0, "a")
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

func TestATieredTopicIsRestoredAlthoughItsSettingsConflictWithTheDefaults(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		const tiered = "remote.storage.enable=true"
		c := start(t, setup{store: newStore("backups")})
		c.CreateTopic("fits", 1, 1, tiered)
		c.CreateTopic("short", 1, 1, tiered, "retention.ms=1000")
		c.CreateTopic("paused", 1, 1, tiered, "remote.log.copy.disable=true")
		c.CreateTopic("long", 1, 1, tiered, "local.retention.bytes=9000", "remote.copy.lag.bytes=8000")
		c.CreateTopic("local", 1, 1, "retention.ms=1000")
		c.set("log.local.retention.ms", "5000")
		c.set("log.retention.bytes", "5000")
		c.backUp()
		c.wantWarnings(&restoreRequest{Topic: "fits", NewName: "a"})
		c.wantWarnings(&restoreRequest{Topic: "short", NewName: "b"}, "local.retention.ms=-2")
		c.wantWarnings(&restoreRequest{Topic: "paused", NewName: "c"}, "local.retention.ms=-2")
		c.wantWarnings(&restoreRequest{Topic: "long", NewName: "d"}, "local.retention.bytes=-2", "remote.copy.lag.bytes=-1")
		c.wantWarnings(&restoreRequest{Topic: "local", NewName: "e"})
	})
}
