package objectstore

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/backup/point"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
)

// rejects starts the first node with further properties, and expects it to exit with an error that contains a text.
func (c *cluster) rejects(properties map[string]string, want string) {
	c.T.Helper()
	n := c.Nodes[0]
	n.Properties = properties
	c.Start()
	select {
	case <-n.Ended():
	case <-time.After(time.Minute):
		c.T.Fatalf("the node runs with %v", properties)
	}
	if err := n.Err(); err == nil || !strings.Contains(err.Error(), want) {
		c.T.Errorf("with %v, the node exits with %q, want %q", properties, err, want)
	}
	c.Kill()
}

// withNewerFormat returns a root or an index with the next format number and a valid checksum.
func withNewerFormat(object []byte) []byte {
	newer := slices.Clone(object[:len(object)-crc32.Size])
	newer[len(point.RootMagic)]++
	return binary.BigEndian.AppendUint32(newer, crc32.Checksum(newer, crc32.MakeTable(crc32.Castagnoli)))
}

// All attempts use the same disk, so the last one shows that the others left nothing behind.
func TestARejectedRestoreChangesNothing(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		backups := newStore("backups")
		c := newCluster(t, setup{from: backups})
		c.rejects(nil, "has no restore points")

		source := start(t, setup{store: backups, Options: testcluster.Options{Nodes: 3}})
		source.CreateTopic("t", 3, 1)
		offline := slices.IndexFunc(source.Image().TopicByName("t").Partitions, func(p *metadata.Partition) bool { return p.Leader == 3 })
		online := int32(offline+1) % 3
		source.Produce("t", int32(offline), "old")
		source.Produce("t", online, "old")
		source.backUp()
		complete := source.Image().Backup().Complete
		source.Produce("t", int32(offline), "new")
		source.Produce("t", online, "new")
		source.Node(3).Kill()
		source.set("backup.interval.ms", "1000")
		source.set("backup.enable", "true")
		source.AwaitImage("a partial point", func(img *metadata.Image) bool {
			return img.Backup().Latest.Partial && slices.Contains(backups.keys(t, ""), point.RootKey(img.Backup().Latest))
		})
		partial := source.Image().Backup().Latest
		source.Kill()

		c.rejects(map[string]string{"restore.point": "1000000"}, "no such restore point")
		c.rejects(map[string]string{"restore.point": "1999-01-01T00:00:00Z"}, "no such restore point")
		c.rejects(map[string]string{"restore.point": "yesterday"}, "neither a point ID nor a time")
		c.rejects(map[string]string{"restore.point": fmt.Sprint(partial.ID)}, "restore.allow.partial=true")
		c.rejects(map[string]string{"restore.cluster.id": "unknown"}, "one of "+complete.Cluster)
		c.rejects(map[string]string{"cluster.id": complete.Cluster}, "needs a new ID")

		testcluster.Must(t, backups.Delete(t.Context(), point.IndexOf(complete).Key(complete.Cluster, point.KindIndex.Copy())))
		for _, key := range []string{point.RootKey(complete), point.IndexOf(complete).Key(complete.Cluster, point.KindIndex)} {
			intact, err := objectstore.ReadAll(t.Context(), backups, key, point.MaxSize)
			testcluster.Must(t, err)
			testcluster.Must(t, objectstore.PutBytes(t.Context(), backups, key, withNewerFormat(intact)))
			c.rejects(nil, point.ErrNewer.Error())
			testcluster.Must(t, objectstore.PutBytes(t.Context(), backups, key, intact[:len(intact)-1]))
			if key == point.RootKey(complete) { // it stays corrupt, which does not keep the last restore from using the point
				continue
			}
			c.rejects(nil, key)
			testcluster.Must(t, objectstore.PutBytes(t.Context(), backups, key, intact))
		}

		other := start(t, setup{store: backups})
		other.backUp()
		c.rejects(nil, "several clusters")
		other.Kill()

		c.Node(1).Properties = map[string]string{"restore.cluster.id": complete.Cluster, "restore.allow.partial": "true"}
		c.StartAll()
		c.wantKeys("t", int32(offline), "old")
		c.wantKeys("t", online, "old", "new")

		byTime := start(t, setup{from: backups, Options: testcluster.Options{Properties: map[string]string{
			"restore.cluster.id": complete.Cluster, "restore.point": point.FormatTime(partial),
		}}})
		byTime.wantKeys("t", online, "old")
	})
}

func TestInitialVotersMustRestoreAlike(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		c := newCluster(t, setup{Options: testcluster.Options{Nodes: 2}})
		c.Node(2).Properties = map[string]string{"restore.from": "file:///backups"}
		c.Start()
		var n *testcluster.Node
		select {
		case <-c.Node(1).Ended():
			n = c.Node(1)
		case <-c.Node(2).Ended():
			n = c.Node(2)
		case <-c.Ctx.Done():
			t.Fatal("both nodes run")
		}
		if err := n.Err(); err == nil || !strings.Contains(err.Error(), "the same restore properties") {
			t.Errorf("the node exits with %v", err)
		}
	})
}

func TestAnExistingClusterIgnoresRestoreFrom(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		backups := newStore("backups")
		c := start(t, setup{store: backups, Options: testcluster.Options{Nodes: 3}})
		c.CreateTopic("t", 1, 3)
		c.backUp()
		c.Produce("t", 0, "after the point")
		testcluster.Must(t, c.Stop())
		for _, n := range c.Nodes {
			n.Properties = map[string]string{"restore.from": "file:///missing"}
		}
		c.Node(1).LoseDisk()
		c.StartAll()
		c.wantKeys("t", 0, "after the point")
	})
}
