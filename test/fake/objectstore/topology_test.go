package objectstore

import (
	"slices"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
)

func TestRestoreOntoOtherKindsOfClusters(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		backups := newStore("backups")
		source := start(t, setup{store: backups, Options: testcluster.Options{Nodes: 2}})
		source.CreateTopic("t", 4, 2)
		source.Produce("t", 3, "a")
		source.set("min.insync.replicas", "2")
		source.set("backup.enable", "true")
		source.backUp()
		source.Kill()
		check := func(c *cluster, replicas ...int32) {
			t.Helper()
			c.StartAll()
			c.awaitRestored()
			c.Produce("t", 3, "b")
			c.wantKeys("t", 3, "a", "b")
			if got := c.Image().TopicByName("t").Partitions[3].Replicas; !slices.Equal(slices.Sorted(slices.Values(got)), replicas) {
				t.Errorf("the replicas are %v, want %v", got, replicas)
			}
			if settings := c.Image().Config(metadata.ResourceBroker, ""); settings["backup.enable"] != "" || settings["min.insync.replicas"] != "2" {
				t.Errorf("a cluster without a store has the settings %v", settings)
			}
			c.Kill()
		}

		check(newCluster(t, setup{from: backups}), 1)

		// A dedicated controller waits for as many brokers as the source had.
		c := newCluster(t, setup{from: backups, Options: testcluster.Options{Nodes: 3, InitialVoters: 1, Properties: map[string]string{"process.roles": "broker"}}})
		c.Node(1).Properties = map[string]string{"process.roles": "controller", "peers": "1@node1:5001"}
		c.Node(1).Start()
		c.Node(2).Start()
		time.Sleep(10 * time.Second)
		check(c, 2, 3)

		// A node that joins after the restore has begun takes over partitions as usual.
		c = newCluster(t, setup{from: backups, Options: testcluster.Options{Nodes: 3, InitialVoters: 2}})
		c.StartAll()
		c.AwaitImage("replicas on the new node", func(img *metadata.Image) bool {
			return img.BrokerPartitionCount(3, metadata.RoleISR) > 0 && !img.Balancer().Rebalancing
		})
		c.wantKeys("t", 3, "a")
	})
}
