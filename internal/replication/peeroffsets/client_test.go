package peeroffsets

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"log/slog"
	"net"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/goleak"

	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	metadatav1 "github.com/chronik-stream/chronik/proto/metadata/v1"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func wantEqual(t *testing.T, what string, got, want int) {
	t.Helper()
	if got != want {
		t.Errorf("%s: %d, want %d", what, got, want)
	}
}

// tellEnds answers each ListOffsets on a connection: all partitions end at 7.
func tellEnds(conn net.Conn) {
	defer conn.Close()
	for {
		var size [4]byte
		if _, err := io.ReadFull(conn, size[:]); err != nil {
			return
		}
		frame := make([]byte, binary.BigEndian.Uint32(size[:]))
		if _, err := io.ReadFull(conn, frame); err != nil {
			return
		}
		client := int(binary.BigEndian.Uint16(frame[8:]))
		req := kmsg.NewPtrListOffsetsRequest()
		req.SetVersion(listOffsetsVersion)
		if err := req.ReadFrom(frame[10+client+1:]); err != nil {
			return
		}
		resp := kmsg.NewPtrListOffsetsResponse()
		resp.SetVersion(listOffsetsVersion)
		for _, t := range req.Topics {
			rt := kmsg.NewListOffsetsResponseTopic()
			rt.Topic = t.Topic
			for _, p := range t.Partitions {
				rp := kmsg.NewListOffsetsResponseTopicPartition()
				rp.Partition, rp.Offset = p.Partition, 7
				rt.Partitions = append(rt.Partitions, rp)
			}
			resp.Topics = append(resp.Topics, rt)
		}
		out := append([]byte{0, 0, 0, 0}, frame[4:8]...) // the correlation id
		out = resp.AppendTo(append(out, 0))              // no tags
		binary.BigEndian.PutUint32(out, uint32(len(out)-4))
		if _, err := conn.Write(out); err != nil {
			return
		}
	}
}

// TestEndsOfOthers: a broker whose name is slow to resolve is asked as soon as it has been, on one connection from then on; until then
// the partitions are counted, and the log says why.
func TestEndsOfOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		id := make([]byte, 16)
		id[0] = 1
		img, _ := metadata.Empty().Apply(1, []*metadatav1.Record{
			{Kind: &metadatav1.Record_Broker{Broker: &metadatav1.Broker{
				Id: 2, Incarnation: id, Directories: [][]byte{id}, Listeners: []*clusterv1.Listener{{Host: "b2", Port: 9092}},
			}}},
			{Kind: &metadatav1.Record_Topic{Topic: &metadatav1.Topic{Id: id, Name: "y"}}},
			{Kind: &metadatav1.Record_Partition{Partition: &metadatav1.Partition{
				TopicId: id, Leader: 2, Replicas: []int32{2}, Directories: [][]byte{id}, Isr: []int32{2},
			}}},
		})
		wanted := map[Partition]struct{}{{"y", 0}: {}}
		dials, server, log := 0, net.Conn(nil), &strings.Builder{}
		earlier := true
		over := func(context.Context, int32, []Partition) ([]int64, error) {
			if earlier {
				return nil, errors.ErrUnsupported
			}
			return []int64{9}, nil
		}
		p := New(1, "PLAINTEXT", over, func(ctx context.Context, _ *metadata.Listener) (net.Conn, error) {
			dials++
			if dials == 1 {
				select {
				case <-time.After(5 * time.Second):
				case <-ctx.Done():
					return nil, ctx.Err()
				}
			}
			var client net.Conn
			client, server = net.Pipe()
			go tellEnds(server)
			return client, nil
		}, slog.New(slog.NewTextHandler(log, nil)))
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		ask := func(ends int) {
			t.Helper()
			all, unknown := p.HighWatermarks(ctx, img, wanted)
			wantEqual(t, "ends", len(all), ends)
			wantEqual(t, "unknown", unknown, 1-ends)
		}
		for range 5 { // half a second each
			ask(0)
		}
		wantEqual(t, "log lines", strings.Count(log.String(), "b2:9092"), 1)
		time.Sleep(5 * time.Second)
		ask(1)
		ask(1)
		wantEqual(t, "connections", dials, 1)
		server.Close()
		ask(1)
		wantEqual(t, "connections after one was closed", dials, 2)
		server.Close()
		earlier = false
		all, _ := p.HighWatermarks(ctx, img, wanted)
		wantEqual(t, "the end that a broker of this version tells", int(all[Partition{"y", 0}]), 9)
		wantEqual(t, "connections for that", dials, 2)
	})
}

// FuzzPeerAnswer answers with arbitrary bytes: they are refused, or the same when they are encoded and decoded again, and have no more
// elements than bytes.
func FuzzPeerAnswer(f *testing.F) {
	resp := kmsg.NewPtrListOffsetsResponse()
	resp.SetVersion(listOffsetsVersion)
	resp.Topics = []kmsg.ListOffsetsResponseTopic{{Topic: "t", Partitions: []kmsg.ListOffsetsResponseTopicPartition{{Partition: 3, Offset: 7}}}}
	f.Add(resp.AppendTo(nil))
	f.Add([]byte{0, 0, 0, 0, 1, 0xff, 0xff, 0xff, 0xff, 0x0f})
	f.Fuzz(func(t *testing.T, body []byte) {
		read := func(body []byte) (*kmsg.ListOffsetsResponse, error) {
			head := binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(nil, uint32(5+len(body))), 7)
			return readEnds(io.MultiReader(bytes.NewReader(append(head, 0)), bytes.NewReader(body)), 7)
		}
		first, err := read(body)
		if err != nil {
			return
		}
		n := cap(first.Topics)
		for i := range first.Topics {
			n += cap(first.Topics[i].Partitions)
		}
		if n > len(body) {
			t.Errorf("%d bytes have %d elements", len(body), n)
		}
		again, err := read(first.AppendTo(nil))
		if err != nil || !reflect.DeepEqual(again, first) {
			t.Fatalf("%+v, then %+v: %v", first, again, err)
		}
	})
}
