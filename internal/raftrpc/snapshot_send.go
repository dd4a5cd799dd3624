package raftrpc

//lint:file-ignore SA1019 a heartbeat has every field that raft gives it, the deprecated one too

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/grpc"

	"github.com/chronik-stream/chronik/internal/platform/clock"
	raftv1 "github.com/chronik-stream/chronik/proto/raft/v1"
)

// chunkBytes is how much of a snapshot one message carries.
const chunkBytes = 256 << 10

// snapshotRate limits a snapshot transfer, in bytes per second.
const snapshotRate = 32 << 20

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

var errNoProgress = errors.New("the snapshot transfer stalled")

type snapshotStream = grpc.BidiStreamingClient[raftv1.SnapshotChunk, raftv1.SnapshotReply]

// InstallSnapshot implements raft.Transport. A transfer has no time limit as long as it makes progress, and is
// aborted when Raft stops leading. Snapshots are sent one at a time, on the bulk connections, and at a limited
// rate.
func (i *Instance) InstallSnapshot(_ raft.ServerID, target raft.ServerAddress, args *raft.InstallSnapshotRequest,
	resp *raft.InstallSnapshotResponse, data io.Reader,
) error {
	node, c, err := i.client(target, i.transport.opts.Peers.Bulk)
	if err != nil {
		return err
	}
	if err := i.awaitFollower(target, c, args); err != nil {
		return i.callError("InstallSnapshot", node, err)
	}
	leading := i.leadershipCtx() // before checking Raft's state, as in Confirm
	if i.raft.Load() != nil && !i.leads(args.Term) {
		// Nothing would abort this transfer, and if this node leads again, the next one would wait for it.
		return i.callError("InstallSnapshot", node, errDeposed)
	}
	select {
	case i.transport.sending <- struct{}{}:
	case <-leading.Done():
		return i.callError("InstallSnapshot", node, context.Cause(leading))
	}
	defer func() { <-i.transport.sending }()
	ctx, cancel := context.WithCancelCause(leading)
	defer cancel(nil)
	s := &snapshotSender{instance: i, node: node, args: args, data: data, ctx: ctx}
	s.watchdog = time.AfterFunc(i.transport.opts.SnapshotProgress, func() { cancel(errNoProgress) })
	defer s.watchdog.Stop()
	start := time.Now()
	m, err := s.send(c)
	if err != nil {
		if cause := context.Cause(ctx); cause != nil {
			err = errors.Join(cause, err)
		}
		i.transport.opts.Metrics.snapshotsSent.WithLabelValues("failed").Inc()
		return i.callError("InstallSnapshot", node, err)
	}
	*resp = *decodeInstallResponse(m)
	outcome := "refused"
	if resp.Success {
		outcome = "installed"
	}
	i.transport.opts.Metrics.snapshotsSent.WithLabelValues(outcome).Inc()
	i.transport.opts.Logger.Info("sent metadata snapshot", "node", i.self.NodeID, "peer", node, "index", args.LastLogIndex, "term", args.Term,
		"size", args.Size, "resumed_from", s.resumed, "outcome", outcome, "took", time.Since(start))
	return nil
}

// awaitFollower waits until a follower responds to a heartbeat, or until this node is no longer its leader.
// Otherwise Raft would back off after each failed transfer, for up to 10 s, even if the follower has returned.
// It runs before the transfer waits for its turn, so that a follower that is down does not delay the snapshots
// for others.
func (i *Instance) awaitFollower(target raft.ServerAddress, c raftv1.RaftClient, args *raft.InstallSnapshotRequest) error {
	beat := encodeAppendRequest(&raft.AppendEntriesRequest{RPCHeader: args.RPCHeader, Term: args.Term, Leader: args.Leader})
	for began := time.Now(); ; {
		ctx, cancel := context.WithTimeout(i.ctx, i.transport.opts.CallTimeout)
		_, err := c.AppendEntries(ctx, beat, waitForReady)
		cancel()
		if err == nil || !i.leadsMember(target, args.Term) {
			return err
		}
		select {
		case <-time.After(clock.Backoff(time.Since(began), appendRetry, longestAppendRetry)):
		case <-i.ctx.Done():
		}
	}
}

// snapshotSender sends one snapshot over one stream.
type snapshotSender struct {
	instance *Instance
	node     int32
	args     *raft.InstallSnapshotRequest
	data     io.Reader
	ctx      context.Context
	watchdog *time.Timer
	crc      uint32
	resumed  int64
}

// progressed restarts the watchdog's timer.
func (s *snapshotSender) progressed() { s.watchdog.Reset(s.instance.transport.opts.SnapshotProgress) }

func (s *snapshotSender) send(c raftv1.RaftClient) (*raftv1.InstallSnapshotResponse, error) {
	stream, err := c.InstallSnapshot(s.ctx, waitForReady)
	if err != nil {
		return nil, err
	}
	if err := s.put(stream, &raftv1.SnapshotChunk{Part: &raftv1.SnapshotChunk_Start{Start: encodeInstallRequest(s.args)}}); err != nil {
		return nil, err
	}
	first, err := stream.Recv()
	if err != nil {
		return nil, err
	}
	if r := first.GetResponse(); r != nil {
		return r, nil // rejected, or the follower already has these entries
	}
	s.progressed()
	s.resumed = first.GetResumeFrom()
	if s.resumed < 0 || s.resumed > s.args.Size {
		return nil, fmt.Errorf("node %d requested the snapshot from byte %d of %d", s.node, s.resumed, s.args.Size)
	}
	if err := s.skip(); err != nil {
		return nil, err
	}
	if err := s.stream(stream); err != nil {
		return nil, err
	}
	return s.await(stream)
}

// put sends a message. If the follower has closed the stream, Send returns io.EOF, and put reads the real error
// from the stream.
func (s *snapshotSender) put(stream snapshotStream, m *raftv1.SnapshotChunk) error {
	m.Topic, m.Partition = Topic, Partition
	err := stream.Send(m)
	if errors.Is(err, io.EOF) {
		err = nil
		for err == nil {
			_, err = stream.Recv()
		}
		if errors.Is(err, io.EOF) {
			err = io.ErrUnexpectedEOF
		}
	}
	if err == nil {
		s.progressed()
	}
	return err
}

// skip skips the data that the follower has from an earlier attempt, but includes it in the checksum.
func (s *snapshotSender) skip() error {
	p := make([]byte, chunkBytes)
	for left := s.resumed; left > 0; {
		n, err := io.ReadFull(s.data, p[:min(left, chunkBytes)])
		s.crc = crc32.Update(s.crc, castagnoli, p[:n])
		left -= int64(n)
		if err != nil {
			return fmt.Errorf("read the snapshot: %w", err)
		}
		s.progressed()
	}
	return nil
}

// stream sends the data and the end message, at no more than snapshotRate.
func (s *snapshotSender) stream(stream snapshotStream) error {
	next := time.Now()
	for offset := s.resumed; offset < s.args.Size; {
		p := make([]byte, min(s.args.Size-offset, chunkBytes)) // not reused, because gRPC retains it after Send
		if _, err := io.ReadFull(s.data, p); err != nil {
			return fmt.Errorf("read the snapshot: %w", err)
		}
		s.crc = crc32.Update(s.crc, castagnoli, p)
		m := &raftv1.SnapshotData{Offset: offset, Bytes: p, Crc: crc32.Checksum(p, castagnoli)}
		if err := s.put(stream, &raftv1.SnapshotChunk{Part: &raftv1.SnapshotChunk_Data{Data: m}}); err != nil {
			return err
		}
		offset += int64(len(p))
		s.instance.transport.opts.Metrics.snapshotBytes.WithLabelValues("out").Add(float64(len(p)))
		next = next.Add(time.Duration(len(p)) * time.Second / snapshotRate)
		if err := s.pause(time.Until(next)); err != nil {
			return err
		}
	}
	end := &raftv1.SnapshotEnd{Size: s.args.Size, Crc: s.crc}
	if err := s.put(stream, &raftv1.SnapshotChunk{Part: &raftv1.SnapshotChunk_End{End: end}}); err != nil {
		return err
	}
	return stream.CloseSend()
}

func (s *snapshotSender) pause(d time.Duration) error {
	if d <= 0 {
		return nil
	}
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-s.ctx.Done():
		return context.Cause(s.ctx)
	}
}

// await waits until the follower has installed the snapshot. Meanwhile the follower sends messages, which count as progress.
func (s *snapshotSender) await(stream snapshotStream) (*raftv1.InstallSnapshotResponse, error) {
	for {
		m, err := stream.Recv()
		if err != nil {
			return nil, err
		}
		if r := m.GetResponse(); r != nil {
			return r, nil
		}
		s.progressed()
	}
}
