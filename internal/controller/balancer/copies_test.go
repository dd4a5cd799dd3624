package balancer

import (
	"slices"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

func TestWhichCopiesAreCanceled(t *testing.T) {
	// Node 2 copies the partitions 0 to 2, which lack 50, 200 and 100 bytes. Copies may leave 75 bytes free.
	for _, tc := range []struct {
		name    string
		free    int64
		storage clusterv1.Storage
		byHand  []int32
		want    []int32
	}{
		{name: "all fit", free: 425},
		{name: "the one that lacks most goes first", free: 424, want: []int32{1}},
		{name: "the others just fit", free: 225, want: []int32{1}},
		{name: "one is not enough", free: 224, want: []int32{1, 2}},
		{name: "an operator's move continues", free: 424, byHand: []int32{1}, want: []int32{2}},
		{name: "a full disk with free bytes", free: 900, storage: clusterv1.Storage_STORAGE_FULL, byHand: []int32{0}, want: []int32{1, 2}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			onCluster(t, 2, times(3, 1), func(t *testing.T, c *cluster) {
				c.size, c.copied = map[int32]int64{0: 300, 1: 200, 2: 100}, map[int32]int64{0: 250}
				for index := range int32(3) {
					by := byBalancer
					if slices.Contains(tc.byHand, index) {
						by = byOperator
					}
					c.reassign(by, index, 2)
				}
				c.free[2] = tc.free
				c.setStorage(2, tc.storage)

				reported, err := c.balancer.review(t.Context(), c.img, survey(c.img))
				var canceled []int32
				for _, p := range c.partitions() {
					if slices.Equal(p.Replicas, []int32{1}) {
						canceled = append(canceled, p.Index)
					}
				}
				if !slices.Equal(canceled, tc.want) || reported != (len(tc.want) > 0) || err != nil {
					t.Errorf("canceled %v, want %v; review returned %t, %v", canceled, tc.want, reported, err)
				}
			})
		})
	}
}

func TestACopyThatNoLongerFitsMovesToAnotherNode(t *testing.T) {
	onCluster(t, 3, times(1, 1), func(t *testing.T, c *cluster) {
		c.size[0], c.free = 200, map[int32]int64{1: 500, 2: 900, 3: 150}
		c.drain(1)
		c.run(time.Second)
		c.wantCopies("at first", 0, 1, 0)

		c.free[2], c.free[3] = 150, 900
		c.run(2 * time.Second)
		c.wantCopies("after node 2 has filled up", 0, 0, 1)
	})
}

func TestABlockedDrainContinuesWhenThereIsSpace(t *testing.T) {
	onCluster(t, 2, times(2, 1), func(t *testing.T, c *cluster) {
		c.size, c.free = map[int32]int64{0: 500, 1: 10}, map[int32]int64{1: 400, 2: 300}
		c.drain(1)
		c.converge()
		c.wantCounts(metadata.RoleReplica, 1, 1)
		wantLines(t, c.status().GetDrains().GetWaiting(), "enough free disk space for orders-0")

		c.free[2] = 900
		c.run(2 * time.Second)
		c.wantCopies("with space", 0, 1)
	})
}

func TestANodeLagsIfNoneOfItsCopiesAdvances(t *testing.T) {
	onCluster(t, 2, times(2, 1), func(t *testing.T, c *cluster) {
		c.size = map[int32]int64{0: 100, 1: 100}
		c.drain(1)
		c.run(29 * time.Second)
		wantLines(t, c.status().GetDrains().GetWaiting())

		c.size[0], c.copied[0] = 150, 50 // as fast as the producers
		c.run(5 * time.Second)
		wantLines(t, c.status().GetDrains().GetWaiting(), "node 2 is not catching up")

		c.copied[1] = 1
		c.run(2 * time.Second)
		wantLines(t, c.status().GetDrains().GetWaiting())
	})
}
