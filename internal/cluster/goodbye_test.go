package cluster

import (
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// A broker ends while it is being unfenced. Its last heartbeat arrives before the command that
// unfences it is done, and no other follows, so its session must still end.
func TestGoodbyeWhileBeingUnfenced(t *testing.T) {
	threeBrokers(t, func(t *testing.T, w *world, leader *node) {
		n := w.followers(leader)[0]
		req := n.c.registration(Broker{
			Directories: [][16]byte{n.directory}, PreviousEpoch: -1,
			Listeners: []metadata.Listener{{Name: "PLAINTEXT", Host: hostName(n.id), Port: 9092}},
		})
		req.Incarnation = append(make([]byte, 15), 9)
		n.crash()
		w.within(time.Second, "the dead broker is fenced", func() bool { _, fenced := leader.shows(n.id); return fenced })
		r, err := leader.c.registerLocally(t.Context(), req)
		if err != nil || r.GetCode() != 0 {
			t.Fatalf("code %d (%s), error %v", r.GetCode(), r.GetMessage(), err)
		}
		w.within(time.Second, "the controller's image has it", func() bool { return leader.c.Image().Index() >= uint64(r.GetBrokerEpoch()) })
		img := leader.c.Image()
		beat := &clusterv1.Beat{
			BrokerId: n.id, BrokerEpoch: r.GetBrokerEpoch(), Incarnation: req.GetIncarnation(), ImageIndex: img.Index(), Digest: img.Digest(),
			Want: clusterv1.Want_WANT_UNFENCE, Storage: clusterv1.Storage_STORAGE_OK,
		}
		if _, err := leader.c.ctl.Beat(beat); err != nil {
			t.Fatal(err)
		}
		beat.Want, beat.Goodbye = clusterv1.Want_WANT_SHUTDOWN, true
		if _, err := leader.c.ctl.Beat(beat); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * time.Second)
		if _, fenced := leader.shows(n.id); !fenced {
			t.Error("a broker that has said goodbye leads partitions")
		}
	})
}
