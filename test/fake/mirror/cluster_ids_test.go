package mirror_test

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/health"
	"github.com/chronik-stream/chronik/internal/client/mirrors"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/objectstore/storetest"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/testutil/wait"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// startNamesake starts a new cluster with the ID of another one.
func (c *cluster) startNamesake(t *testing.T, o testcluster.Options, id string) *cluster {
	o.Prefix, o.Beside, o.Rand, o.Properties["cluster.id"] = "new", c.Cluster, rand.New(rand.NewPCG(3, 4)), id
	namesake := newCluster(t, o)
	namesake.StartAll()
	return namesake
}

func TestTheSchemasOfASecondSourceWithTheSameClusterIDAreReported(t *testing.T) {
	for name, firstHasSchemas := range map[string]bool{"both have schemas": true, "only the second has schemas": false} {
		t.Run(name, func(t *testing.T) {
			testcluster.RunLong(t, func(t *testing.T) {
				src, dst := startPair(t, withRegistry(), withRegistry())
				namesake := src.startNamesake(t, withRegistry(), src.Image().ClusterID())
				namesake.CreateTopic("payments", 1, -1)
				healthy := "the source has none"
				if firstHasSchemas {
					healthy = "1 read-only subject"
					wantText(t, src.registerSchema("orders-value", "payer"), `"id":1,`)
				}
				dst.mirrorAll()
				second := &clusterv1.Mirror{Name: "second", Topics: []string{"payments"}}
				dst.setSource(second.GetName(), namesake)
				testcluster.Must(t, dst.tryCreate(second))
				awaitCopied(namesake, dst, "payments")
				dst.awaitSchemaSummary(healthy)

				wantText(t, namesake.registerSchema("payments-value", "payee"), `"id":1,`)
				dst.awaitSchemaSummary("mirror second has a source with the same cluster ID, but with another __schema_registry")
				wantText(t, mirrors.Of(dst.describeAll()[1]).Schemas.Failures(), "only one of these mirrors can copy schemas")

				_, err := client.Call(dst.Ctx, dst.Kafka, &adminv1.Request{Operation: &adminv1.Request_ChangeMirror{
					ChangeMirror: &adminv1.ChangeMirrorRequest{Mirror: second.GetName(), Action: clusterv1.ChangeMirror_ACTION_PAUSE},
				}})
				testcluster.Must(t, err)
				time.Sleep(time.Minute)
				wantText(t, mirrors.Of(dst.describeAll()[1]).Schemas.Reason, "only one of these mirrors can copy schemas")

				second.ExcludeTopics = []string{metadata.SchemaRegistryTopic}
				_, err = client.Call(dst.Ctx, dst.Kafka, &adminv1.Request{Operation: &adminv1.Request_AlterMirror{
					AlterMirror: &adminv1.AlterMirrorRequest{Mirror: second},
				}})
				testcluster.Must(t, err)
				dst.awaitSchemaSummary(healthy)
			})
		})
	}
}

// The replacement has the cluster ID, the store and, through its mirror, the topic ID of the lost primary.
func TestAReplacedPrimaryAdoptsNoLostRecords(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		store := storetest.NewMem()
		lost, standby := startPair(t, withTiering(store, 1, 0), withTiering(store, 1, 0))
		lost.CreateTopic("t", 1, -1, append([]string{"backup.exclude=true"}, eagerTiering...)...)
		lost.Produce("t", 0, "copied")
		standby.mirrorAll()
		awaitSameOffsets(lost, standby, "t")
		standby.change(clusterv1.ChangeMirror_ACTION_FAILOVER)
		standby.awaitWritable("t")
		lost.Produce("t", 0, "lost", "lost")
		lost.awaitEvicted("t", 3)
		id := lost.Image().ClusterID()
		lost.Kill()

		primary := standby.startNamesake(t, withTiering(store, 1, 0), id)
		primary.setSource(mirrorName, standby)
		primary.mirrorAll()
		awaitSameOffsets(standby, primary, "t")
		wantSameID(standby, primary, "t")
		_, err := health.AdoptStore(primary.Ctx, primary.Kafka, health.Adoption{})
		wantText(t, err, "to delete them, add --delete-unknown")
		wait.For(t, "the adoption", func() error {
			_, err := health.AdoptStore(primary.Ctx, primary.Kafka, health.Adoption{DeleteUnknown: true})
			return err
		})
		primary.awaitEvicted("t", 1)
		primary.wantCommittedKeys("t", "copied")
		standby.Produce("t", 0, "new")
		primary.awaitEvicted("t", 2)
		primary.wantCommittedKeys("t", "copied", "new")
	})
}

func TestAPausedMirrorOfTheSameSourceDoesNotStopTheCopyOfItsSchemas(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startPair(t, withRegistry(), withRegistry())
		src.CreateTopic("_schemas", 1, -1, "cleanup.policy=compact")
		src.addExternalSchema(1, "first")
		dst.mirrorAll()
		second := &clusterv1.Mirror{Name: "second", Topics: []string{"payments"}}
		dst.setSource(second.GetName(), src)
		testcluster.Must(t, dst.tryCreate(second))
		time.Sleep(time.Minute)
		_, err := client.Call(dst.Ctx, dst.Kafka, &adminv1.Request{Operation: &adminv1.Request_ChangeMirror{
			ChangeMirror: &adminv1.ChangeMirrorRequest{Mirror: second.GetName(), Action: clusterv1.ChangeMirror_ACTION_PAUSE},
		}})
		testcluster.Must(t, err)

		wantText(t, src.registerSchema("other", "second"), `"id":100001,`) // the mirror now follows the built-in registry
		dst.awaitSchema("/schemas/ids/100001", "second")
	})
}
