package logdirs

import (
	"errors"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
)

// The error for an unknown partition would mean that the node remembers the choice.
func TestAFutureReplicaCannotChooseAnUnusableDirectory(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := start(t, testcluster.Options{}, 1)
		n := c.Nodes[0]
		c.setConfig(n, "cordoned.log.dirs", disk1)
		n.Drive(disk2).Unmount()
		c.awaitOffline(n, disk2, true)
		for path, want := range map[string]error{
			disk0: kerr.UnknownTopicOrPartition, disk1: kerr.InvalidReplicaAssignment, disk2: kerr.KafkaStorageError,
		} {
			if err := c.move(n, path, 1); !errors.Is(err, want) {
				t.Errorf("%s: got %v, want %v", path, err, want)
			}
		}
	})
}

func TestTheChosenDirectoryOfAFutureReplicaPinsItsPartition(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := start(t, testcluster.Options{}, 1)
		n := c.Nodes[0]
		if err := c.move(n, disk1, 1); !errors.Is(err, kerr.UnknownTopicOrPartition) {
			t.Fatalf("got %v", err)
		}
		_, err := c.Admin.CreatePartitions(c.Ctx, 2, orders)
		c.Must(err)
		c.Await("the partition is pinned", func() bool { return len(c.partitions()) == 3 && c.partitions()[1].Pinned })
		if !slices.Contains(c.in(n, disk1, false), 1) {
			t.Error("the replica is not in the chosen directory")
		}
		if c.partitions()[2].Pinned {
			t.Error("a partition without a request is pinned")
		}
	})
}
