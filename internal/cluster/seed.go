package cluster

import (
	"bytes"
	"context"
	"errors"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/chronik-stream/chronik/internal/controller"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/rpc"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// A seed is the metadata that a new cluster starts with. Every initial voter stores the same seed before it writes
// its bootstrap entry, so whichever node leads can load it or resume, without any other node's help. A node
// deletes its copy when the last entry of the seed is committed, because every later leader has that entry.

const (
	seedName    = "seed" // the file that holds the seed, beside the metadata log
	seedChunk   = 1 << 20
	seedTimeout = time.Minute
)

// seeds holds this node's seed. It implements loop.Seeds and clusterv1.SeedsServer.
type seeds struct {
	clusterv1.UnimplementedSeedsServer
	cluster *Cluster
	// image is Options.Proposal until the initial voters have chosen the seed, and then the chosen seed. It is
	// nil if there is no seed, and once the whole seed is committed to the metadata log.
	image atomic.Pointer[metadata.Image]
}

func (s *seeds) path() string { return filepath.Join(s.cluster.opts.Path, seedName) }

// store saves img on disk and in memory as the cluster's seed. If img is nil, it deletes any stored seed.
func (s *seeds) store(img *metadata.Image) error {
	if err := s.write(img); err != nil {
		return fatalf(ReasonStorage, "store the initial metadata: %w", err)
	}
	s.image.Store(img)
	return nil
}

func (s *seeds) write(img *metadata.Image) error {
	if img == nil {
		if err := s.cluster.opts.FS.Remove(s.path()); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return nil
	}
	var data bytes.Buffer
	if err := metadata.WriteSnapshot(&data, img); err != nil {
		return err
	}
	if err := vfs.MkdirAllDurable(s.cluster.opts.FS, s.cluster.opts.Path); err != nil {
		return err
	}
	return vfs.ReplaceFileDurable(s.cluster.opts.FS, s.path(), data.Bytes())
}

// restore reads the seed that an earlier process has stored, if there is one.
func (s *seeds) restore() error {
	data, err := vfs.ReadFile(s.cluster.opts.FS, s.path())
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	var img *metadata.Image
	if err == nil {
		img, err = metadata.ReadSnapshot(bytes.NewReader(data))
	}
	if err != nil {
		return fatalf(ReasonStorage, "cannot read the initial metadata in %s: %w; copy that file from another initial voter, "+
			"or delete it if the cluster already serves clients", s.path(), err)
	}
	s.image.Store(img)
	return nil
}

// release waits until the whole seed is committed to the metadata log, and then deletes this node's copy. It
// keeps the copy if ctx is done first.
func (s *seeds) release(ctx context.Context) {
	loaded := func() bool {
		img := s.cluster.Image()
		return img.ClusterID() != "" && img.Seeding().Remaining == 0
	}
	if s.image.Load() == nil || s.cluster.images.await(ctx, loaded) != nil {
		return
	}
	if err := s.store(nil); err != nil {
		s.cluster.log.Warn("cannot delete file", "path", s.path(), "error", err)
	}
}

// Initial implements loop.Seeds.
func (s *seeds) Initial() *controller.Seed {
	if img := s.image.Load(); img != nil {
		return controller.NewSeed(img)
	}
	return nil
}

// Resume implements loop.Seeds.
func (s *seeds) Resume(progress metadata.Seeding) (*controller.Seed, error) {
	if seed := s.Initial(); seed != nil && seed.Start().Digest == progress.Digest {
		return seed, nil
	}
	err := fatalf(ReasonStorage, "cannot resume loading the initial metadata, because %s is missing or differs from the previous controller's; "+
		"start the other initial voters first", s.path())
	s.cluster.fail(err)
	return nil, err
}

// Fetch implements clusterv1.SeedsServer.
func (s *seeds) Fetch(_ *clusterv1.SeedRequest, stream grpc.ServerStreamingServer[clusterv1.SeedChunk]) error {
	if caller, _ := rpc.CallerFrom(stream.Context()); !slices.Contains(s.cluster.opts.initialVoters(), caller.NodeID) {
		return status.Errorf(codes.PermissionDenied, "node %d is not an initial voter", caller.NodeID)
	}
	img := s.image.Load()
	if img == nil {
		return status.Errorf(codes.NotFound, "node %d has no initial metadata", s.cluster.opts.NodeID)
	}
	var data bytes.Buffer
	if err := metadata.WriteSnapshot(&data, img); err != nil {
		return err
	}
	for chunk := range slices.Chunk(data.Bytes(), seedChunk) {
		if err := stream.Send(&clusterv1.SeedChunk{Data: chunk}); err != nil {
			return err
		}
	}
	return nil
}

// of returns the seed of a node, which may be this one.
func (s *seeds) of(ctx context.Context, node int32) (*metadata.Image, error) {
	if node == s.cluster.opts.NodeID {
		return s.image.Load(), nil
	}
	ctx, cancel := context.WithTimeout(ctx, seedTimeout)
	defer cancel()
	stream, err := clusterv1.NewSeedsClient(s.cluster.peers.Conn(node, [16]byte{})).Fetch(ctx, &clusterv1.SeedRequest{})
	if err != nil {
		return nil, err
	}
	var data bytes.Buffer
	for {
		chunk, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return metadata.ReadSnapshot(&data)
		}
		if err != nil {
			return nil, err
		}
		data.Write(chunk.GetData())
	}
}

// adopt fetches and stores the seed of member, a node that already belongs to the cluster. If member has no
// seed, it deletes this node's. The caller may retry after any error but a *FatalError.
func (s *seeds) adopt(ctx context.Context, member *clusterv1.Hello) error {
	if !member.GetHasSeed() {
		return s.store(nil)
	}
	img, err := s.of(ctx, member.GetNodeId())
	if err != nil {
		return err
	}
	return s.store(img)
}
