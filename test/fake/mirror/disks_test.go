package mirror_test

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
)

// withDisks returns the options of a node with three disks, each with room for less than 6 MiB of mirrored records.
func withDisks() testcluster.Options {
	return testcluster.Options{
		Drives: 2, Capacity: 16 << 20,
		Properties: map[string]string{"mirror.disk.reserve.bytes": "9437184", "cluster.balance.auto": "false"},
	}
}

func TestADryRunComparesAPartitionWithOneDisk(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startPair(t, testcluster.Options{}, withDisks())
		src.CreateTopic("large", 1, -1)
		src.produceBulk("large", 0, 64)
		wantText(t, dst.dryRun().GetRisks(), "a partition is larger")
	})
}

func TestACopyAtItsReserveMovesToAnotherDisk(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startPair(t, testcluster.Options{}, withDisks())
		cordon := func(paths string) {
			results, err := dst.Admin.AlterBrokerConfigs(dst.Ctx, []kadm.AlterConfig{{Name: "cordoned.log.dirs", Value: &paths}}, dst.Nodes[0].ID)
			dst.Must(err)
			dst.Must(results[0].Err)
			time.Sleep(2 * time.Second)
		}
		cordon(testcluster.DrivePath(0) + "," + testcluster.DrivePath(2))
		for _, topic := range []string{"first", "second"} {
			src.CreateTopic(topic, 1, -1)
			src.produceBulk(topic, 0, 32)
		}
		dst.mirrorAll()
		time.Sleep(20 * time.Second)
		cordon(testcluster.DrivePath(0))
		for _, topic := range []string{"first", "second"} {
			awaitSameOffsets(src, dst, topic)
			dst.wantBulk(topic, 0, 32)
		}
	})
}
