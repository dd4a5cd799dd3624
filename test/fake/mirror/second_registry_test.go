package mirror_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/client/mirrors"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/registry/loss"
	"github.com/chronik-stream/chronik/internal/schema"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// addExternalSchema writes to _schemas as Confluent's registry does. The version has the number of its ID.
func (c *cluster) addExternalSchema(id int, field string) {
	c.T.Helper()
	c.Must(c.Kafka.ProduceSync(c.Ctx, &kgo.Record{
		Topic: "_schemas", Key: fmt.Appendf(nil, `{"keytype":"SCHEMA","subject":"orders-value","version":%d}`, id),
		Value: fmt.Appendf(nil, `{"id":%d,"schema":%q}`, id, schemaWith(field)),
	}).FirstErr())
}

// startWithTwoRegistries mirrors a source whose built-in registry has the IDs 1 and 2, and whose _schemas has only the latter.
func startWithTwoRegistries(t *testing.T, topics string) (src, dst *cluster) {
	src, dst = startPair(t, withRegistry(), withRegistry())
	src.CreateTopic("orders", 1, -1)
	wantText(t, src.registerSchema("orders-value", "first"), `"id":1,`)
	wantText(t, src.registerSchema("orders-value", "second"), `"id":2,`)
	src.CreateTopic("_schemas", 1, -1, "cleanup.policy=compact")
	src.addExternalSchema(2, "second")
	m := everything()
	m.Topics = []string{topics}
	testcluster.Must(t, dst.tryCreate(m))
	dst.awaitSchemaSummary("1 read-only subject")
	time.Sleep(time.Minute)
	wantText(t, mirrors.Of(dst.describe()).Schemas.Summary(), "^1 read-only subject")
	return src, dst
}

func TestSchemasInASecondRegistryOfTheSourceBlockAPromotion(t *testing.T) {
	for _, id := range []int{1, 3} { // one has another schema here, and the other is missing
		t.Run(fmt.Sprint("ID ", id), func(t *testing.T) {
			testcluster.RunLong(t, func(t *testing.T) {
				src, dst := startWithTwoRegistries(t, "orders")
				testcluster.Must(t, src.Stop()) // a failed comparison must not count as a successful one
				time.Sleep(20 * time.Second)
				src.StartAll()
				src.addExternalSchema(id, "other")
				dst.change(clusterv1.ChangeMirror_ACTION_PROMOTE, "orders")
				dst.awaitSyncNote(fmt.Sprintf("PROMOTION_BLOCKED orders: cannot copy the schemas: the source's _schemas has ID %d", id), true)
				_, err := src.Admin.DeleteTopic(src.Ctx, "_schemas")
				testcluster.Must(t, err)
				dst.awaitWritable("orders")
			})
		})
	}
}

func TestSchemasInAMirroredSecondRegistryAreOnlyNoted(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startWithTwoRegistries(t, ".*")
		src.Must(src.Kafka.ProduceSync(src.Ctx, &kgo.Record{ // no record has the ID of a reservation
			Topic: "_schemas", Key: fmt.Appendf(nil, `{"keytype":"SCHEMA","subject":%q,"version":1}`, schema.ReservedSubject),
			Value: fmt.Appendf(nil, `{"id":3,"deleted":true,"schema":%q}`, schema.Reservation(3)),
		}).FirstErr())
		src.addExternalSchema(4, "other")
		dst.Await("the note", func() bool { return len(mirrors.Of(dst.describe()).Schemas.Notes) > 0 })
		wantText(t, mirrors.Of(dst.describe()).Schemas.Notes, "the source's _schemas has ID 4")
		dst.change(clusterv1.ChangeMirror_ACTION_PROMOTE, "orders")
		dst.awaitWritable("orders")
	})
}

func TestAReservationInTheSourceDoesNotHideTheDeletionOfItsOtherRegistry(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startPair(t, withRegistry(), withRegistry())
		src.CreateTopic("_schemas", 1, -1, "cleanup.policy=compact")
		src.addExternalSchema(1, "first")
		src.AwaitImage("the reservation", func(img *metadata.Image) bool { return img.TopicByName(metadata.SchemaRegistryTopic) != nil })
		dst.mirrorAll()
		dst.awaitSchema("/schemas/ids/1", "first")
		_, err := src.Admin.DeleteTopic(src.Ctx, "_schemas")
		testcluster.Must(t, err)
		dst.awaitSchemaSummary("the source no longer has the topic of its registry")
	})
}

func TestAReservationInTheSourceDoesNotEndTheCopyOfItsOtherRegistry(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startPair(t, withRegistry(), withRegistry())
		src.CreateTopic("_schemas", 1, -1, "cleanup.policy=compact")
		dst.mirrorAll()
		src.addExternalSchema(1, "first")
		src.AwaitImage("the reservation", func(img *metadata.Image) bool { return img.TopicByName(metadata.SchemaRegistryTopic) != nil })
		time.Sleep(time.Minute)
		src.addExternalSchema(2, "second")
		dst.awaitSchema("/schemas/ids/2", "second")
		dst.awaitSchemaSummary("from the source's _schemas")

		wantText(t, src.registerSchema("other", "third"), `"id":100001,`)
		dst.awaitSchema("/schemas/ids/100001", "third")
		dst.Await("the note", func() bool { return len(mirrors.Of(dst.describe()).Schemas.Notes) > 0 })
		wantText(t, mirrors.Of(dst.describe()).Schemas.Notes, `built-in registry lacks subject \S*orders-value`)
	})
}

func TestASourceWithoutSchemasInItsOwnRegistryKeepsItsOtherRegistryFollowed(t *testing.T) {
	for name, change := range map[string]func(*cluster){
		"a setting": func(src *cluster) { src.callRegistry(http.MethodPut, "/config", `{"compatibility":"FULL"}`) },
		"a loss": func(src *cluster) {
			src.Kill()
			src.Must(loss.Mark(src.Nodes[0].Files(), "/data"))
			src.StartAll()
			src.AwaitImage("the skipped IDs", func(img *metadata.Image) bool { return metadata.SchemaIDFloor(img.RegistryEpoch()) > 0 })
		},
	} {
		t.Run(name, func(t *testing.T) {
			testcluster.RunLong(t, func(t *testing.T) {
				src, dst := startPair(t, withRegistry(), withRegistry())
				src.CreateTopic("_schemas", 1, -1, "cleanup.policy=compact")
				src.addExternalSchema(1, "first")
				src.AwaitImage("the reservation", func(img *metadata.Image) bool { return img.TopicByName(metadata.SchemaRegistryTopic) != nil })
				dst.mirrorAll()
				dst.awaitSchema("/schemas/ids/1", "first")
				change(src)
				time.Sleep(time.Minute)
				src.addExternalSchema(2, "second")
				dst.awaitSchema("/schemas/ids/2", "second")
			})
		})
	}
}

func TestTheSettingsOfASourceWithoutSchemasAreCopied(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startPair(t, withRegistry(), withRegistry())
		wantText(t, src.callRegistry(http.MethodPut, "/config", `{"compatibility":"FULL"}`), "FULL")
		dst.mirrorAll()
		dst.Await("the setting", func() bool { return strings.Contains(dst.callRegistry(http.MethodGet, "/config", ""), "FULL") })
	})
}

func TestAMirrorDoesNotReturnToTheOutdatedRegistryOfItsSource(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startPair(t, testcluster.Options{}, withRegistry())
		restartSource := func(properties map[string]string) {
			testcluster.Must(t, src.Stop())
			for _, n := range src.Nodes {
				n.Properties = properties
			}
			src.StartAll()
		}
		restartSource(withRegistry().Properties)
		src.registerSchema("orders-value", "first")
		src.CreateTopic("_schemas", 1, -1, "cleanup.policy=compact")
		src.addExternalSchema(2, "second")
		dst.mirrorAll()
		dst.awaitSchema("/schemas/ids/1", "first")
		restartSource(nil)
		_, err := src.Admin.DeleteTopic(src.Ctx, metadata.SchemaRegistryTopic)
		testcluster.Must(t, err)
		dst.awaitSchemaSummary("the source no longer has the topic of its registry")
		dst.awaitSchema("/subjects/orders-value/versions/1", "first")
	})
}
