package mirror_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/client/mirrors"
	"github.com/chronik-stream/chronik/internal/client/mirrors/verify"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/testutil/wait"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// idBesideSource matches the first IDs of a cluster that has a mirror.
const idBesideSource = `"id":[3467]\d{4},`

func withRegistry() testcluster.Options {
	return testcluster.Options{Properties: map[string]string{"registry.listeners": testcluster.RegistryListener}}
}

// callRegistry returns the body of the registry's response, or the error.
func (c *cluster) callRegistry(method, path, body string) string {
	node := c.Nodes[slices.IndexFunc(c.Nodes, (*testcluster.Node).Ready)]
	req, err := http.NewRequestWithContext(c.Ctx, method, node.RegistryURL()+path, strings.NewReader(body))
	c.Must(err)
	req.SetBasicAuth("ann", "secret") // for a cluster with an authorizer
	resp, err := c.HTTPClient("client").Do(req)
	if err != nil {
		return err.Error()
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	c.Must(err)
	return string(text)
}

// schemaWith returns one of many schemas that are all compatible.
func schemaWith(field string) string {
	return `{"type":"record","name":"R","fields":[{"name":"` + field + `","type":"int","default":0}]}`
}

func (c *cluster) registerSchema(subject, field string) string {
	return c.callRegistry(http.MethodPost, "/subjects/"+subject+"/versions", fmt.Sprintf(`{"schema":%q}`, schemaWith(field)))
}

// awaitSchema waits until the schema at a path has a field.
func (c *cluster) awaitSchema(path, field string) {
	c.T.Helper()
	wait.For(c.T, path, func() error {
		if got := c.callRegistry(http.MethodGet, path+"/schema", ""); got != schemaWith(field) {
			return errors.New(got)
		}
		return nil
	})
}

func (c *cluster) awaitSchemaSummary(want string) {
	c.T.Helper()
	wait.For(c.T, want, func() error {
		if got := mirrors.Of(c.describe()).Schemas.Summary(); !strings.Contains(got, want) {
			return errors.New(got)
		}
		return nil
	})
}

func TestSchemasThroughAFailoverAndAFailback(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		standby := withRegistry()
		standby.Nodes = 3
		src, dst := startPair(t, withRegistry(), standby)
		src.CreateTopic("orders", 1, -1)
		src.Produce("orders", 0, "from before the validation")
		_, err := src.Admin.AlterTopicConfigs(src.Ctx, []kadm.AlterConfig{{Name: "confluent.value.schema.validation", Value: new("true")}}, "orders")
		testcluster.Must(t, err)
		dst.mirrorAll()
		dst.awaitSchemaSummary("the source has none")
		wantText(t, src.registerSchema("orders-value", "first"), `"id":1,`)
		dst.awaitSchema("/schemas/ids/1", "first")
		awaitCopied(src, dst, "orders")

		leader := dst.Node(dst.Image().TopicByName(metadata.SchemaRegistryTopic).Partitions[0].Leader)
		leader.Kill()
		src.registerSchema("other", "second")
		dst.awaitSchema("/schemas/ids/2", "second")
		dst.StartNodes(leader)
		dst.awaitSchemaSummary("2 read-only subjects with 2 versions")
		wantText(t, dst.registerSchema("orders-value", "first"), `"id":1,`)
		wantText(t, dst.registerSchema("orders-value", "early"), "read-only, because mirror dr")
		wantText(t, dst.callRegistry(http.MethodDelete, "/subjects/other", ""), "read-only, because mirror dr")

		dst.change(clusterv1.ChangeMirror_ACTION_PAUSE)
		dst.awaitSchemaSummary("paused")
		time.Sleep(time.Second) // the last fetch ends
		wantText(t, src.registerSchema("orders-value", "lost"), `"id":3,`)
		dst.change(clusterv1.ChangeMirror_ACTION_FAILOVER)
		dst.awaitWritable("orders")
		dst.awaitSchemaSummary("writable since the cutover")
		wantText(t, dst.registerSchema("orders-value", "kept"), idBesideSource)
		wantText(t, dst.registerSchema("other", "also"), idBesideSource)
		wantText(t, dst.callRegistry(http.MethodGet, "/schemas/ids/3", ""), "not found")
		if err := dst.Kafka.ProduceSync(dst.Ctx, &kgo.Record{Topic: "orders", Value: []byte("text")}).FirstErr(); !errors.Is(err, kerr.InvalidRecord) {
			t.Errorf("a record without a schema: %v", err)
		}
		dst.Produce("orders", 0, "\x00\x00\x00\x00\x01\x00")

		plan, err := src.reverse(false)
		testcluster.Must(t, err)
		wantText(t, mirrors.Texts(plan.GetSchemaChanges()), `^\[version 2 of subject "orders-value" \(ID 3\) moves to subject "orders-value.displaced-3"[^"]*$`)
		src.awaitSchema("/subjects/orders-value/versions/2", "lost")
		_, err = src.reverse(true)
		testcluster.Must(t, err)
		src.awaitSchema("/subjects/orders-value/versions/2", "kept")
		src.awaitSchema("/subjects/other/versions/2", "also")
		src.awaitSchema("/schemas/ids/3", "lost")
		wantText(t, src.registerSchema("other", "early"), "read-only")
		awaitCopied(dst, src, "orders")
		report, err := verify.Run(src.Ctx, src.Kafka, mirrors.Of(src.describe()), verify.Options{SkipRecords: true, Timeout: time.Minute, Progress: func(*verify.Report) {}})
		testcluster.Must(t, err)
		wantText(t, report.Notes, `subject "orders-value.displaced-3" keeps a version of "orders-value"`)
		src.change(clusterv1.ChangeMirror_ACTION_PROMOTE)
		src.awaitWritable("orders")
		wantText(t, src.registerSchema("orders-value", "again"), `"version":3,`)
	})
}

func TestSchemasAfterAnUndoneDrill(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startPair(t, withRegistry(), withRegistry())
		src.CreateTopic("orders", 1, -1)
		src.Produce("orders", 0, "a")
		src.registerSchema("shop.Order", "first")
		dst.mirrorAll()
		dst.awaitSchema("/schemas/ids/1", "first")
		awaitCopied(src, dst, "orders")
		dst.change(clusterv1.ChangeMirror_ACTION_FAILOVER)
		dst.awaitWritable("orders")
		var drill struct{ ID int }
		testcluster.Must(t, json.Unmarshal([]byte(dst.registerSchema("shop.Order", "drill")), &drill))
		src.registerSchema("shop.Order", "second")

		plan, err := dst.undo(false)
		testcluster.Must(t, err)
		wantText(t, mirrors.Texts(plan.GetSchemaChanges()), fmt.Sprintf(`^\[version 2 of subject "shop.Order" \(ID %d\) moves to`, drill.ID))
		_, err = dst.undo(true)
		testcluster.Must(t, err)
		dst.awaitSchema("/subjects/shop.Order/versions/2", "second")
		dst.awaitSchema(fmt.Sprint("/schemas/ids/", drill.ID), "drill")
		wantText(t, dst.registerSchema("shop.Order", "late"), "read-only")
	})
}

func TestTheCopyOfADeletedTopicKeepsItsSchemas(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startPair(t, withRegistry(), withRegistry())
		for _, topic := range []string{"orders", "refunds"} {
			src.CreateTopic(topic, 1, -1)
			src.Produce(topic, 0, "a")
			src.registerSchema(topic+"-value", topic)
		}
		src.registerSchema("shop.Order", "named")
		src.CreateTopic("retries", 1, -1)
		src.registerSchema("retries-value", "orders")
		dst.mirrorAll()
		dst.awaitSchema("/subjects/retries-value/versions/1", "orders")
		awaitCopied(src, dst, "orders")
		purge := func(subject string) {
			src.callRegistry(http.MethodDelete, "/subjects/"+subject, "")
			wantText(t, src.callRegistry(http.MethodDelete, "/subjects/"+subject+"?permanent=true", ""), `^\[1\]`)
		}

		_, err := src.Admin.DeleteTopic(src.Ctx, "orders")
		testcluster.Must(t, err)
		purge("refunds-value")
		purge("orders-value")
		dst.awaitSchema("/subjects/orders-value.displaced-1/versions/1", "orders")
		wantText(t, dst.callRegistry(http.MethodGet, "/schemas/ids/2", ""), "not found")

		wait.For(t, "the copy to stop", func() error {
			if state := dst.Image().TopicByName("orders").Mirror.GetState(); state != clusterv1.MirrorState_MIRROR_STATE_STOPPED {
				return errors.New(state.String())
			}
			return nil
		})
		purge("shop.Order")
		dst.awaitSchema("/subjects/shop.Order.displaced-3/versions/1", "named")
	})
}

func TestAnUndoRevertsTheSchemasOfADeletedTopicsDrill(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startPair(t, withRegistry(), withRegistry())
		src.CreateTopic("orders", 1, -1)
		src.Produce("orders", 0, "a")
		src.registerSchema("shop.Order", "first")
		dst.mirrorAll()
		dst.awaitSchema("/schemas/ids/1", "first")
		awaitCopied(src, dst, "orders")
		dst.change(clusterv1.ChangeMirror_ACTION_FAILOVER, "orders")
		dst.awaitWritable("orders")
		dst.registerSchema("shop.Order", "drill")
		_, err := dst.Admin.DeleteTopic(dst.Ctx, "orders")
		testcluster.Must(t, err)
		src.registerSchema("shop.Order", "second")
		dst.awaitSchema("/schemas/ids/2", "second")
		dst.awaitSchema("/subjects/shop.Order/versions/2", "drill")

		plan, err := dst.undo(false)
		testcluster.Must(t, err)
		if !plan.GetRevertsSchemas() {
			t.Fatalf("the plan is %v", plan)
		}
		wantText(t, mirrors.Texts(plan.GetSchemaChanges()), `^\[version 2 of subject "shop.Order" \(ID \d+\) moves to`)
		dst.change(clusterv1.ChangeMirror_ACTION_UNDO)
		dst.awaitSchema("/subjects/shop.Order/versions/2", "second")
		wantText(t, dst.registerSchema("shop.Order", "late"), "read-only")
	})
}

func TestAResyncPreviewsTheSchemasThatItDisplaces(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startPair(t, withRegistry(), withRegistry())
		topics := []string{"orders", "payments"}
		for _, topic := range topics {
			src.CreateTopic(topic, 1, -1)
			src.Produce(topic, 0, "a")
		}
		src.registerSchema("orders-value", "first")
		src.registerSchema("shop.Order", "first")
		dst.mirrorAll()
		dst.awaitSchema("/subjects/shop.Order/versions/1", "first")
		for _, topic := range topics {
			awaitCopied(src, dst, topic)
		}
		dst.change(clusterv1.ChangeMirror_ACTION_FAILOVER, topics...)
		for _, topic := range topics {
			dst.awaitWritable(topic)
		}
		dst.registerSchema("orders-value", "drill")
		dst.registerSchema("shop.Order", "drill")
		_, err := dst.Admin.DeleteTopics(dst.Ctx, topics...)
		testcluster.Must(t, err)

		const moves = `version 2 of subject "%s" \(ID \d+\) moves to [^,]+, because the other cluster lacks it`
		changes, err := mirrors.PreviewResync(dst.Ctx, dst.Kafka, mirrorName, topics[:1])
		testcluster.Must(t, err)
		wantText(t, changes, fmt.Sprintf(`^\[`+moves+`\]$`, "orders-value"))
		changes, err = mirrors.PreviewResync(dst.Ctx, dst.Kafka, mirrorName, topics)
		testcluster.Must(t, err)
		wantText(t, changes, fmt.Sprintf(`^\[`+moves+" "+moves+`\]$`, "shop.Order", "orders-value"))

		dst.Must(mirrors.Resync(dst.Ctx, dst.Kafka, mirrorName, "orders", true))
		dst.awaitSchema("/subjects/orders-value/versions/latest", "first")
		dst.awaitSchema("/subjects/shop.Order/versions/latest", "drill")
		dst.Must(mirrors.Resync(dst.Ctx, dst.Kafka, mirrorName, "payments", true))
		dst.awaitSchema("/subjects/shop.Order/versions/latest", "first")
	})
}

func TestAFailbackPreviewsSchemaConflicts(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startPair(t, withRegistry(), withRegistry())
		src.CreateTopic("orders", 1, -1)
		src.Produce("orders", 0, "a")
		src.registerSchema("shared", "first")
		dst.mirrorAll()
		dst.awaitSchema("/schemas/ids/1", "first")
		awaitCopied(src, dst, "orders")
		dst.change(clusterv1.ChangeMirror_ACTION_PAUSE)
		dst.awaitSchemaSummary("paused")
		time.Sleep(time.Second) // the last fetch ends
		registerReferrer := func(c *cluster, field string) {
			wantText(t, c.registerSchema("shared", field), `"version":2,`)
			body := fmt.Sprintf(`{"schema":%q,"references":[{"name":"R","subject":"shared","version":2}]}`,
				`{"type":"record","name":"Order","fields":[{"name":"r","type":"R"}]}`)
			wantText(t, c.callRegistry(http.MethodPost, "/subjects/orders-value/versions", body), `"version":1,`)
		}
		registerReferrer(src, "lost")
		dst.change(clusterv1.ChangeMirror_ACTION_FAILOVER)
		dst.awaitWritable("orders")
		registerReferrer(dst, "kept")

		plan, err := src.reverse(false)
		testcluster.Must(t, err)
		changes := mirrors.Texts(plan.GetSchemaChanges())
		wantText(t, changes, `^\[conflict: version 1 of subject "orders-value" \(ID \d+\) is not copied: it references version 2 of subject "shared"`)
		wantText(t, changes, "a promotion waits until")
		if len(slices.Compact(slices.Sorted(slices.Values(changes)))) != len(changes) {
			t.Errorf("the preview repeats a line: %q", changes)
		}
	})
}

func TestAFailoverDoesNotReuseTheNumberOfAReferencedVersion(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startPair(t, withRegistry(), withRegistry())
		src.CreateTopic("orders", 1, -1)
		registerReferrer := func(c *cluster, field string) (version int) {
			var shared struct{ Version int }
			response := c.registerSchema("shared", field)
			c.Must(json.Unmarshal([]byte(response[strings.Index(response, "{"):]), &shared))
			body := fmt.Sprintf(`{"schema":%q,"references":[{"name":"R","subject":"shared","version":%d}]}`,
				`{"type":"record","name":"Order","fields":[{"name":"r","type":"R"}]}`, shared.Version)
			wantText(t, c.callRegistry(http.MethodPost, "/subjects/orders-value/versions", body), `"id":`)
			return shared.Version
		}
		registerReferrer(src, "first")
		dst.mirrorAll()
		awaitCopied(src, dst, "orders")
		dst.awaitSchemaSummary("2 read-only subjects")
		dst.change(clusterv1.ChangeMirror_ACTION_PAUSE)
		dst.awaitSchemaSummary("paused")
		time.Sleep(time.Second) // the last fetch ends
		lost := registerReferrer(src, "lost")
		dst.failOver("orders")
		kept := registerReferrer(dst, "kept")
		if lost != 2 || kept != 101 && kept != 201 {
			t.Fatalf("the lost version is %d and the next one %d, want 2 and the start of a range", lost, kept)
		}

		_, err := src.reverse(true)
		testcluster.Must(t, err)
		awaitCopied(dst, src, "orders")
		src.change(clusterv1.ChangeMirror_ACTION_PROMOTE)
		src.awaitWritable("orders")
		if next := registerReferrer(src, "next"); next != kept+1 {
			t.Errorf("after a promotion, version %d follows %d", next, kept)
		}
	})
}

func TestSchemasOfAnotherRegistry(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startPair(t, testcluster.Options{}, withRegistry())
		src.CreateTopic("orders", 1, -1)
		src.CreateTopic("_schemas", 1, -1, "cleanup.policy=compact")
		m := everything()
		m.Topics = []string{"orders"}
		testcluster.Must(t, dst.tryCreate(m))
		for i, field := range []string{"first", "second"} {
			testcluster.Must(t, src.Kafka.ProduceSync(src.Ctx, &kgo.Record{
				Topic: "_schemas",
				Key:   fmt.Appendf(nil, `{"keytype":"SCHEMA","subject":"orders-value","version":%d,"magic":1}`, i+1),
				Value: fmt.Appendf(nil, `{"subject":"orders-value","version":%d,"id":%d,"schema":%q,"deleted":false}`, i+1, i+5, schemaWith(field)),
			}).FirstErr())
			dst.awaitSchema(fmt.Sprint("/schemas/ids/", i+5), field)
		}
		dst.awaitSchemaSummary("from the source's _schemas")
		dst.change(clusterv1.ChangeMirror_ACTION_PROMOTE, "orders")
		dst.awaitWritable("orders")
		wantText(t, dst.registerSchema("orders-value", "third"), `"version":3,`)
	})
}

func TestAPromotionSeesChangedACLsOfAnotherRegistry(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startPair(t, testcluster.Options{Properties: map[string]string{
			"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "allow.everyone.if.no.acl.found": "true",
		}}, withRegistry())
		for _, topic := range []string{"orders", "refunds", "_schemas"} {
			src.CreateTopic(topic, 1, -1)
		}
		testcluster.Must(t, src.Kafka.ProduceSync(src.Ctx, &kgo.Record{
			Topic: "_schemas", Key: []byte(`{"keytype":"SCHEMA","subject":"orders-value","version":1}`),
			Value: fmt.Appendf(nil, `{"id":1,"schema":%q}`, schemaWith("first")),
		}).FirstErr())
		denial := kadm.NewACLs().Topics("_schemas").Deny("User:ANONYMOUS").DenyHosts("*").ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpAll)
		_, err := src.Admin.CreateACLs(src.Ctx, denial)
		testcluster.Must(t, err)
		m := everything()
		m.Topics = []string{"orders", "refunds"}
		testcluster.Must(t, dst.tryCreate(m))
		dst.awaitState("orders", clusterv1.MirrorState_MIRROR_STATE_MIRRORING)
		dst.awaitSchemaSummary("none are visible")

		_, err = src.Admin.DeleteACLs(src.Ctx, denial)
		testcluster.Must(t, err)
		dst.change(clusterv1.ChangeMirror_ACTION_PROMOTE, "orders")
		dst.awaitWritable("orders")
		wantText(t, dst.callRegistry(http.MethodGet, "/schemas/ids/1", ""), "first")

		_, err = src.Admin.CreateACLs(src.Ctx, denial)
		testcluster.Must(t, err)
		dst.change(clusterv1.ChangeMirror_ACTION_PROMOTE, "refunds")
		dst.awaitSyncNote("PROMOTION_BLOCKED refunds: cannot copy the schemas: they are no longer readable", true)

		_, err = src.Admin.DeleteACLs(src.Ctx, denial)
		testcluster.Must(t, err)
		_, err = src.Admin.DeleteTopic(src.Ctx, "_schemas")
		testcluster.Must(t, err)
		dst.awaitSyncNote("PROMOTION_BLOCKED refunds: cannot copy the schemas: the source no longer has", true)
	})
}

func TestSubjectsThatNeedSeparateACLsAreNoted(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		secured := withRegistry()
		secured.Properties["authorizer.class.name"] = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"
		secured.Properties["allow.everyone.if.no.acl.found"] = "true"
		src, dst := startPair(t, testcluster.Options{}, secured)
		src.CreateTopic("orders", 1, -1)
		src.CreateTopic("_schemas", 1, -1, "cleanup.policy=compact")
		notesAfter := func(id int, subject string) string {
			testcluster.Must(t, src.Kafka.ProduceSync(src.Ctx, &kgo.Record{
				Topic: "_schemas", Key: fmt.Appendf(nil, `{"keytype":"SCHEMA","subject":%q,"version":1}`, subject),
				Value: fmt.Appendf(nil, `{"id":%d,"schema":%q}`, id, schemaWith(fmt.Sprint("field", id))),
			}).FirstErr())
			dst.awaitSchemaSummary(fmt.Sprintf("%d read-only subject", id))
			return fmt.Sprint(mirrors.Of(dst.describe()).Schemas.Notes)
		}
		dst.mirrorAll()
		wantText(t, notesAfter(1, "orders-value"), `^\[\]$`)
		wantText(t, notesAfter(2, "com.example.Order"), `subjects such as "com.example.Order" need separate ACLs`)
	})
}

func TestMissingSchemasBlockAPromotion(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		secured := withRegistry()
		secured.Properties["authorizer.class.name"] = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"
		secured.Properties["allow.everyone.if.no.acl.found"] = "true"
		src, dst := startPair(t, secured, secured)
		allow := func(c *cluster, operation kadm.ACLOperation) {
			_, err := c.Admin.CreateACLs(c.Ctx, kadm.NewACLs().Topics(metadata.SchemaRegistryTopic).
				Allow("User:ANONYMOUS").AllowHosts("*").ResourcePatternType(kadm.ACLPatternLiteral).Operations(operation))
			testcluster.Must(t, err)
		}
		src.CreateTopic("orders", 1, -1)
		for _, c := range []*cluster{src, dst} {
			_, err := c.Admin.AlterUserSCRAMs(c.Ctx, nil, []kadm.UpsertSCRAM{{User: "ann", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: "secret"}})
			testcluster.Must(t, err)
		}
		wantText(t, src.registerSchema("orders-value", "theirs"), `"id":1,`)
		wantText(t, dst.registerSchema("local", "ours"), `"id":1,`)
		allow(src, kadm.OpDescribeConfigs) // which implies no DESCRIBE
		dst.mirrorAll()
		dst.awaitState("orders", clusterv1.MirrorState_MIRROR_STATE_MIRRORING)
		wantText(t, dst.registerSchema("local", "unseen"), idBesideSource)
		dst.change(clusterv1.ChangeMirror_ACTION_PROMOTE)
		dst.awaitSyncNote("ERROR : cannot copy the schemas: the source denies access to topic __schema_registry; grant", true)

		allow(src, kadm.OpRead)
		dst.awaitSyncNote("PROMOTION_BLOCKED orders: the source's schemas conflict", true)
		state := mirrors.Of(dst.describe())
		report, err := verify.Run(dst.Ctx, dst.Kafka, state, verify.Options{SkipRecords: true, Timeout: time.Minute, Progress: func(*verify.Report) {}})
		testcluster.Must(t, err)
		wantText(t, report.Differences, `version 1 of subject "orders-value" \(ID 1\) is not copied`)
		if state.Healthy() {
			t.Error("the mirror is healthy")
		}
		dst.awaitSchema("/schemas/ids/1", "ours")
		allow(dst, kadm.OpDescribeConfigs)
		wantText(t, mirrors.Of(dst.describe()).Schemas.Conflicts, `^\[the details require DESCRIBE permission on topic __schema_registry]$`)

		m := everything()
		m.ExcludeTopics = []string{metadata.SchemaRegistryTopic}
		testcluster.Must(t, mirrors.Alter(dst.Ctx, dst.Kafka, m))
		dst.awaitWritable("orders")
		dst.awaitSchemaSummary("not copied: the mirror excludes")
	})
}
