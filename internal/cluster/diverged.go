package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/chronik-stream/chronik/internal/controller/loop"
	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// Images of equal index must be equal, because all nodes replay the same entries. Each
// heartbeat carries the broker's index and digest, and the controller compares them with its
// own image of that index (package loop). A node that differs from the majority has a bug or bad memory. It
// stops, because it would act on a state that the cluster does not have.

// divergedStatus converts a loop.DivergedError to a gRPC status whose details carry the index. asDiverged
// decodes it on the broker.
func divergedStatus(e *loop.DivergedError) error {
	s := status.New(codes.DataLoss, e.Error())
	if d, err := s.WithDetails(&clusterv1.ShardDigestsRequest{Index: e.Index}); err == nil {
		s = d
	}
	return s.Err()
}

// asDiverged returns the index in a loop.DivergedError, whether the error is local or came over the network.
func asDiverged(err error) (index uint64, ok bool) {
	var own *loop.DivergedError
	if errors.As(err, &own) {
		return own.Index, true
	}
	s, isStatus := status.FromError(err)
	if !isStatus || s.Code() != codes.DataLoss {
		return 0, false
	}
	for _, d := range s.Details() {
		if r, ok := d.(*clusterv1.ShardDigestsRequest); ok {
			return r.GetIndex(), true
		}
	}
	return 0, false
}

// ownDivergence is a controller's finding that its own image differs from the majority's.
type ownDivergence struct {
	index uint64
	other int32 // a node of the majority
}

// Divergence is the error of a node whose image differs from the majority's.
type Divergence struct {
	Index       uint64
	Node, Other int32
	Digest      uint64
	OtherDigest uint64   // 0 if the other node could not be reached
	Shards      []uint64 // components of Digest; see metadata.Image.ShardDigests
	OtherShards []uint64
	DumpFile    string // this node's image as a snapshot; empty if it could not be written
	NotCompared error  // why OtherShards is missing
}

// Error implements error. The message names the shards (separately digested parts of an image) that differ.
func (d *Divergence) Error() string {
	var s strings.Builder
	fmt.Fprintf(&s, "the metadata image of node %d differs from the majority's at index %d (digest %016x, node %d has %016x)",
		d.Node, d.Index, d.Digest, d.Other, d.OtherDigest)
	if d.NotCompared != nil {
		fmt.Fprintf(&s, "; the shards were not compared: %v", d.NotCompared)
	}
	for n := range min(len(d.Shards), len(d.OtherShards)) {
		if d.Shards[n] != d.OtherShards[n] {
			fmt.Fprintf(&s, "; %s: %016x, node %d has %016x", metadata.ShardName(n), d.Shards[n], d.Other, d.OtherShards[n])
		}
	}
	if d.DumpFile != "" {
		fmt.Fprintf(&s, "; this node's image was saved to %s", d.DumpFile)
	}
	s.WriteString(". This node is exiting because its metadata is wrong. Check its memory and disk, and report the problem with that file")
	return s.String()
}

// divergenceError builds the error with which this node exits. It collects the digests of both sides and dumps
// the image.
func (c *Cluster) divergenceError(ctx context.Context, index uint64, other int32) error {
	d := &Divergence{Index: index, Node: c.opts.NodeID, Other: other}
	if own, ok := c.images.digestAt(index); ok {
		d.Digest, d.Shards = own.sum, own.shards
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	theirs, err := clusterv1.NewObserveClient(c.conn(other)).
		ShardDigests(ctx, &clusterv1.ShardDigestsRequest{Index: index})
	if err != nil {
		d.NotCompared = err
	} else {
		d.OtherDigest, d.OtherShards = theirs.GetDigest(), theirs.GetShards()
	}
	name, err := c.dumpImage(index)
	if err != nil {
		c.log.Error("cannot save diverged metadata image", "error", err)
	} else {
		d.DumpFile = name
	}
	return &FatalError{Reason: ReasonDiverged, Err: d}
}

// dumpImage writes this node's current image beside the metadata log, in snapshot format. index only names the
// file; the image may be newer.
func (c *Cluster) dumpImage(index uint64) (name string, err error) {
	name = filepath.Join(c.opts.Path, fmt.Sprintf("diverged-%d.snapshot", index))
	f, err := c.opts.FS.Create(name)
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	if err := metadata.WriteSnapshot(io.NewOffsetWriter(f, 0), c.images.current.Load()); err != nil {
		return "", err
	}
	return name, f.Sync()
}
