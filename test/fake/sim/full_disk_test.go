package sim

import (
	"errors"
	"math/rand/v2"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
)

// Producers fill a disk to its last block. After a topic is deleted, writes succeed again. A node that was killed
// starts on the full disk, and deleting a topic helps there too.
func TestFullDisk(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := testcluster.New(t, testcluster.Options{
			Nodes: 1, Rand: rand.New(rand.NewPCG(1, 1)), Flush: time.Millisecond, RaftWrite: time.Millisecond, Capacity: 10 << 20,
			Properties: map[string]string{"offsets.topic.num.partitions": "4"},
		})
		defer c.Close()
		c.Start()
		awaitAll(t, c, "formation")
		k := clientWithoutRetries(c)
		defer k.Close()
		ctx, cancel := withTimeout(5 * time.Minute)
		defer cancel()
		admin := kadm.NewClient(k)
		for big, restart := range map[string]bool{"big": false, "bigger": true} {
			if _, err := admin.CreateTopics(ctx, 1, 1, nil, "small", big); err != nil {
				t.Fatal(err)
			}
			fill(t, k, big)
			if restart {
				c.Nodes[0].Kill()
				c.Nodes[0].Start()
				awaitAll(t, c, "a start on the full disk")
				fill(t, k, big) // a large record may have left space for small ones
			}
			if err := produce(k, "small", 0, "while it is full"); !errors.Is(err, kerr.KafkaStorageError) {
				t.Errorf("a record for a full disk: %v, want KAFKA_STORAGE_ERROR", err)
			}
			if _, err := admin.DeleteTopic(ctx, big); err != nil {
				t.Fatal(err)
			}
			for began := time.Now(); produce(k, "small", 0, "goes on") != nil; time.Sleep(100 * time.Millisecond) {
				if time.Since(began) > 10*time.Second {
					t.Fatalf("10 s after a topic was deleted a record is still refused (after a start: %v)", restart)
				}
			}
		}
	})
}

// fill produces ever smaller records until one of 1 KiB finds no space.
func fill(t *testing.T, k *kgo.Client, topic string) {
	t.Helper()
	noise := rand.NewChaCha8([32]byte{})
	for _, size := range []int{256 << 10, 16 << 10, 1 << 10} {
		value := make([]byte, size) // that does not compress
		_, _ = noise.Read(value)
		for n := 0; !errors.Is(produce(k, topic, 0, string(value)), kerr.KafkaStorageError); n++ {
			if n > 100 {
				t.Fatal("the disk does not get full")
			}
		}
	}
}

// A node starts although no new file gets any space, even without a reserve: otherwise an operator could not delete
// topics.
func TestStartWithoutSpace(t *testing.T) {
	for name, killed := range map[string]bool{"killed": true, "stopped": false} {
		t.Run(name, func(t *testing.T) {
			scenario(t, 1, func(t *testing.T, c *testcluster.Cluster) {
				k := clientWithoutRetries(c)
				defer k.Close()
				ctx, cancel := withTimeout(30 * time.Second)
				defer cancel()
				if _, err := kadm.NewClient(k).CreateTopic(ctx, 1, 1, nil, "logs"); err != nil {
					t.Fatal(err)
				}
				if err := produce(k, "logs", 0, "before"); err != nil {
					t.Fatal(err)
				}
				n := c.Nodes[0]
				full := vfstest.Rule{Ops: vfstest.OpWrite, Path: "*.tmp", Err: syscall.ENOSPC}
				if killed {
					n.Kill()
				} else {
					n.Disk().Inject(full)
					if err := n.Stop(); !vfs.OutOfSpace(err) {
						t.Errorf("the stop says %v, want that there is no space", err)
					}
				}
				n.Start()
				refused := n.Disk().Inject(full)
				awaitAll(t, c, "a start without space")
				if refused.Fired() == 0 {
					t.Error("nothing was refused for lack of space")
				}
				if got := readAll(ctx, t, c, "logs", 0); len(got) != 1 || got[0] != "before" {
					t.Errorf("the log holds %q", got)
				}
				if _, err := kadm.NewClient(k).DeleteTopic(ctx, "logs"); err != nil {
					t.Error(err)
				}
			})
		})
	}
}
