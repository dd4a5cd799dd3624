package broker

import (
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/wire"
)

// nameLeaders adds leader hints (KIP-951) to the waiting responses, for partitions whose leadership moved
// during the wait. Immediate rejections have such hints too. Without one, some clients first refresh their
// metadata, which they do only every few seconds. The case is rare, so the responses are simply decoded and
// encoded again.
func (w *produceWait) nameLeaders() {
	var moved []patch
	for _, p := range w.patches {
		if p.version >= 10 && w.entries[p.entry].code == codeNotLeaderOrFollower {
			moved = append(moved, p)
		}
	}
	if len(moved) == 0 {
		return
	}
	slices.SortFunc(moved, func(a, b patch) int { return cmp.Compare(a.at, b.at) })
	old := w.slot.Buf
	out := make([]byte, 0, len(old)+64*len(moved))
	for from := 0; from < len(old); {
		to := from + wire.SizeBytes + int(binary.BigEndian.Uint32(old[from:]))
		n := 0
		for n < len(moved) && moved[n].at < to {
			n++
		}
		out = w.appendMoved(out, old[from:to], moved[:n])
		from, moved = to, moved[n:]
	}
	w.slot.Buf = out
}

// appendMoved appends one response, with leader hints for the partitions in moved, which are in response order.
func (w *produceWait) appendMoved(dst, response []byte, moved []patch) []byte {
	const header = wire.SizeBytes + 4 + 1 // the size, the correlation id and empty tagged fields
	if len(moved) == 0 {
		return append(dst, response...)
	}
	r := kmsg.NewPtrProduceResponse()
	r.Version = moved[0].version
	if err := r.ReadFrom(response[header:]); err != nil {
		return append(dst, response...)
	}
	var endpoints []wire.Endpoint
	position := 0
	for i := range r.Topics {
		for j := range r.Topics[i].Partitions {
			if len(moved) > 0 && moved[0].position == position {
				leader := &r.Topics[i].Partitions[j].CurrentLeader
				leader.LeaderID, leader.LeaderEpoch = w.entries[moved[0].entry].partition.LeaderEpoch()
				endpoints = w.session.broker.addEndpoint(endpoints, leader.LeaderID, w.session.client.Endpoint().Name)
				moved = moved[1:]
			}
			position++
		}
	}
	for _, e := range endpoints {
		if slices.ContainsFunc(r.Brokers, func(b kmsg.ProduceResponseBroker) bool { return b.NodeID == e.Node }) {
			continue
		}
		b := kmsg.NewProduceResponseBroker()
		b.NodeID, b.Host, b.Port = e.Node, e.Host, e.Port
		if e.Rack != "" {
			b.Rack = &e.Rack
		}
		r.Brokers = append(r.Brokers, b)
	}
	start := len(dst)
	dst = r.AppendTo(append(dst, response[:header]...))
	wire.EndResponse(dst, start, 0)
	return dst
}
