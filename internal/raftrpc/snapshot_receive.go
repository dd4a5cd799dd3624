package raftrpc

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	raftv1 "github.com/chronik-stream/chronik/proto/raft/v1"
)

const (
	// installingEvery is how often the sender is notified that Raft is still installing.
	installingEvery = time.Second
	// installLimit is how long the gate handles heartbeats during one InstallSnapshot.
	installLimit = 10 * time.Second
)

// InstallSnapshot implements raftv1.RaftServer.
//
// It first receives the snapshot into a file. Raft reads a snapshot on its main goroutine, so on a slow network
// it could not vote or handle heartbeats for a long time.
func (t *Transport) InstallSnapshot(s grpc.BidiStreamingServer[raftv1.SnapshotChunk, raftv1.SnapshotReply]) error {
	m, err := s.Recv()
	if err != nil {
		return streamEnd(err)
	}
	if m.GetStart() == nil {
		return invalid(errors.New("a snapshot stream must start with its description"))
	}
	i, err := t.attached(m)
	if err != nil {
		return err
	}
	node, err := sender(s.Context(), m.GetStart().GetHeader())
	if err != nil {
		return err
	}
	req, err := decodeInstallRequest(m.GetStart())
	if err != nil {
		return invalid(err)
	}
	r := &snapshotReceiver{transport: t, stream: s, node: node, req: req}
	outcome, err := r.run(i)
	t.opts.Metrics.snapshotsIn.WithLabelValues(outcome).Inc()
	t.opts.Logger.Info("received metadata snapshot", "node", i.self.NodeID, "leader", node, "index", req.LastLogIndex, "term", req.Term,
		"size", req.Size, "outcome", outcome, "error", err)
	return err
}

// snapshotReceiver receives one snapshot over one stream.
type snapshotReceiver struct {
	transport *Transport
	stream    grpc.BidiStreamingServer[raftv1.SnapshotChunk, raftv1.SnapshotReply]
	node      int32
	req       *raft.InstallSnapshotRequest
}

func (r *snapshotReceiver) reply(m *raftv1.SnapshotReply) error {
	m.Topic, m.Partition = Topic, Partition
	return r.stream.Send(m)
}

func (r *snapshotReceiver) respond(resp *raft.InstallSnapshotResponse) error {
	return r.reply(&raftv1.SnapshotReply{Part: &raftv1.SnapshotReply_Response{Response: encodeInstallResponse(resp)}})
}

// run receives and installs the snapshot. It returns the outcome for the metrics, and the error that ends the stream.
func (r *snapshotReceiver) run(i *Instance) (outcome string, err error) {
	outcome, resp, err := i.checkSnapshot(r.node, r.req)
	if err != nil {
		return outcome, err
	}
	if resp != nil {
		return outcome, r.respond(resp)
	}
	sp, err := r.transport.spools.take(r.node, r.req)
	if err != nil {
		return "failed", status.Errorf(codes.ResourceExhausted, "node %d cannot create a file for the snapshot: %v", i.self.NodeID, err)
	}
	whole, err := r.receive(i, sp)
	if !whole {
		// Keep the received part for the next attempt, unless it is corrupt or could not be written.
		if status.Code(err) == codes.DataLoss || status.Code(err) == codes.ResourceExhausted {
			r.transport.spools.drop(sp)
		} else {
			r.transport.spools.park(sp)
		}
		return "failed", err
	}
	defer r.transport.spools.drop(sp)
	// The transfer may have taken a long time, and Raft may have been restarted in place, so check again.
	if i, err = r.transport.current(); err != nil {
		return "failed", err
	}
	if outcome, resp, err = i.checkSnapshot(r.node, r.req); err != nil {
		return outcome, err
	}
	if resp != nil {
		return outcome, r.respond(resp)
	}
	resp, err = r.install(i, sp)
	if err != nil {
		return "failed", err
	}
	outcome = "refused"
	if resp.Success {
		outcome = "installed"
	}
	return outcome, r.respond(resp)
}

// receive writes the data to the spool. whole is true if the snapshot is complete and its checksum is right.
func (r *snapshotReceiver) receive(i *Instance, sp *spool) (whole bool, err error) {
	if err := r.reply(&raftv1.SnapshotReply{Part: &raftv1.SnapshotReply_ResumeFrom{ResumeFrom: sp.size}}); err != nil {
		return false, err
	}
	for {
		m, err := r.stream.Recv()
		if err != nil {
			// An EOF before the end message is an error too.
			return false, status.Errorf(codes.Aborted, "the snapshot stream failed after %d of %d bytes: %v", sp.size, r.req.Size, err)
		}
		switch part := m.GetPart().(type) {
		case *raftv1.SnapshotChunk_Data:
			d := part.Data
			if d.GetOffset() != sp.size || d.GetOffset()+int64(len(d.GetBytes())) > r.req.Size || crc32.Checksum(d.GetBytes(), castagnoli) != d.GetCrc() {
				return false, status.Errorf(codes.DataLoss, "invalid snapshot chunk: %d bytes at position %d, after %d of %d bytes were received", len(d.GetBytes()), d.GetOffset(), sp.size, r.req.Size)
			}
			if err := sp.write(d.GetBytes()); err != nil {
				return false, status.Errorf(codes.ResourceExhausted, "node %d cannot store the snapshot: %v", i.self.NodeID, err)
			}
			r.transport.opts.Metrics.snapshotBytes.WithLabelValues("in").Add(float64(len(d.GetBytes())))
		case *raftv1.SnapshotChunk_End:
			if part.End.GetSize() != sp.size || sp.size != r.req.Size || part.End.GetCrc() != sp.crc {
				return false, status.Errorf(codes.DataLoss, "the snapshot is incomplete or corrupt: %d of %d bytes, checksum %08x, expected %08x", sp.size, r.req.Size, sp.crc, part.End.GetCrc())
			}
			return true, nil
		default:
			return false, invalid(errors.New("unexpected snapshot description in the middle of the stream"))
		}
	}
}

// install passes the snapshot to Raft. Meanwhile a goroutine periodically notifies the sender that Raft is
// still installing. That goroutine exits before install returns.
func (r *snapshotReceiver) install(i *Instance, sp *spool) (*raft.InstallSnapshotResponse, error) {
	stop := make(chan struct{})
	var progress sync.WaitGroup
	progress.Go(func() {
		t := time.NewTicker(installingEvery)
		defer t.Stop()
		for {
			select {
			case <-t.C:
				_ = r.reply(&raftv1.SnapshotReply{Part: &raftv1.SnapshotReply_Installing{Installing: true}})
			case <-stop:
				return
			}
		}
	})
	from := leaderTerm{r.node, r.req.Term}
	var call uint64
	response, err := i.process(r.stream.Context(), r.req, io.NewSectionReader(sp.file, 0, sp.size), nil, func() {
		call = i.gate.begin(from, installLimit)
	})
	close(stop)
	progress.Wait()
	resp, ok := response.(*raft.InstallSnapshotResponse)
	if err == nil && !ok {
		err = unexpected(response)
	}
	if call != 0 {
		var as *raft.AppendEntriesResponse
		if err == nil {
			as = &raft.AppendEntriesResponse{Term: resp.Term, Success: resp.Success}
		}
		i.endBusy(from, call, as)
	}
	if err == nil {
		err = i.syncTerm()
	}
	return resp, err
}

// checkSnapshot decides whether a snapshot is passed to Raft. If it returns neither a response nor an error,
// the snapshot must be installed.
func (i *Instance) checkSnapshot(node int32, req *raft.InstallSnapshotRequest) (outcome string, resp *raft.InstallSnapshotResponse, err error) {
	r := i.raft.Load()
	if r == nil {
		return "refused", nil, status.Errorf(codes.Unavailable, "node %d: Raft is starting", i.self.NodeID)
	}
	term := r.CurrentTerm()
	resp = &raft.InstallSnapshotResponse{RPCHeader: i.header(), Term: term}
	_, leader := r.LeaderWithID()
	switch {
	case req.Term < term:
		return "refused", resp, nil
	case r.AppliedIndex() >= req.LastLogIndex:
		// This node has applied every entry that the snapshot covers. Raft would roll back to the snapshot, and
		// might then need entries that were already deleted from the local log.
		if req.Term > term || !IsNode(leader, node) {
			return "refused", nil, status.Errorf(codes.Unavailable, "node %d has already applied entry %d and does not follow node %d in term %d yet", i.self.NodeID, req.LastLogIndex, node, req.Term)
		}
		resp.Success = true
		return "held", resp, nil
	}
	var l raft.Log
	switch err := i.opts.Logs.GetLog(req.LastLogIndex, &l); {
	case errors.Is(err, raft.ErrLogNotFound):
		return "", nil, nil
	case err != nil:
		return "failed", nil, status.Errorf(codes.Unavailable, "node %d cannot read its entry %d: %v", i.self.NodeID, req.LastLogIndex, err)
	case l.Term == req.LastLogTerm:
		return "", nil, nil
	}
	err = fmt.Errorf("entry %d has term %d in the log but %d in the snapshot; restarting Raft without it", req.LastLogIndex, l.Term, req.LastLogTerm)
	i.transport.opts.Logger.Warn("metadata snapshot conflicts with the log", "node", i.self.NodeID, "leader", node, "index", req.LastLogIndex, "error", err)
	if i.opts.OnConflict != nil && i.conflict.CompareAndSwap(false, true) {
		i.opts.OnConflict(req.LastLogIndex, l.Term)
	}
	return "conflict", nil, status.Errorf(codes.Aborted, "node %d: %v", i.self.NodeID, err)
}
