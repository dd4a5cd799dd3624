package service

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc/status"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/controller"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/mirror/source"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

var errSilent = errors.New("the source does not respond; check its bootstrap.servers and security.protocol, and the network")

func (s *Service) identify(ctx context.Context, mirror string) (client *source.Client, clusterID string, err error) {
	if client, err = s.o.Sources.Client(mirror); err != nil {
		return nil, "", err
	}
	clusterID, err = client.ClusterID(ctx)
	return client, clusterID, nameSilence(err)
}

func nameSilence(err error) error {
	if errors.Is(err, context.DeadlineExceeded) {
		return errSilent
	}
	return err
}

// Server returns the gRPC service through which other nodes check this node's settings.
func (s *Service) Server() adminv1.MirrorSourcesServer { return server{s: s} }

type server struct {
	adminv1.UnimplementedMirrorSourcesServer
	s *Service
}

// Probe implements adminv1.MirrorSourcesServer.
func (v server) Probe(ctx context.Context, req *adminv1.ProbeSourceRequest) (*adminv1.ProbeSourceResponse, error) {
	return v.s.probe(ctx, req), nil
}

func (s *Service) probe(ctx context.Context, req *adminv1.ProbeSourceRequest) *adminv1.ProbeSourceResponse {
	ctx, cancel := context.WithTimeout(ctx, time.Duration(req.GetTimeoutMs())*time.Millisecond)
	defer cancel()
	var id string
	err := nameSilence(s.o.Sources.Rebootstrap(ctx, req.GetMirror()))
	if err == nil {
		_, id, err = s.identify(ctx, req.GetMirror())
	}
	if err = cmp.Or(s.o.Sources.Broken(req.GetMirror()), err); err != nil { // the client of an earlier check does not survive a restart
		cause := strings.TrimPrefix(err.Error(), fmt.Sprintf("node %d: ", s.o.NodeID)) // nodes with the same cause share a message
		return &adminv1.ProbeSourceResponse{Error: metadata.Clip(cause)}
	}
	resp := &adminv1.ProbeSourceResponse{ClusterId: metadata.Clip(id), StoreUnusable: !s.o.StoreUsable()}
	resp.RoomBytes, resp.LargestRoomBytes, resp.ExcessBytes = s.o.Room(len(req.GetLogs()) > 0)
	for _, log := range req.GetLogs() {
		switch {
		case len(log.GetTopicId()) != len(metadata.ID{}):
		case log.GetTruncated():
			resp.TruncatedLogBytes += s.o.LogBytes(metadata.ID(log.GetTopicId()), log.GetPartition())
		default:
			resp.LogBytes += s.o.LogBytes(metadata.ID(log.GetTopicId()), log.GetPartition())
		}
	}
	return resp
}

func (s *Service) probeNode(ctx context.Context, node int32, req *adminv1.ProbeSourceRequest) *adminv1.ProbeSourceResponse {
	if node == s.o.NodeID {
		return s.probe(ctx, req)
	}
	resp, err := adminv1.NewMirrorSourcesClient(s.o.Cluster.Conn(node)).Probe(ctx, req)
	if err != nil {
		return &adminv1.ProbeSourceResponse{Error: "the node does not respond: " + status.Convert(err).Message()}
	}
	return resp
}

// probeAll returns the ID of a source that every running node reaches. Any node may come to lead a mirrored partition
// or to copy the metadata.
func (s *Service) probeAll(ctx context.Context, img *metadata.Image, mirror string) (clusterID string, unchecked []int32, err error) {
	if err := controller.CheckMirrorName(mirror); err != nil {
		return "", nil, err
	}
	nodes, results, unchecked := s.probeNodes(ctx, img, mirror)
	clusterID, err = agreedSource(mirror, nodes, results)
	if err == nil && clusterID == img.ClusterID() {
		err = invalidf("the source of mirror %s has this cluster's ID %s; a cluster cannot mirror itself, so correct bootstrap.servers in "+
			"its properties file; if the source is another cluster, mirror it into a new one with a different cluster.id", mirror, clusterID)
	}
	return clusterID, unchecked, err
}

// connectProbed returns the client of the source that probeAll has just identified, perhaps only at a bootstrap server.
func (s *Service) connectProbed(ctx context.Context, mirror, probed string) (*source.Client, error) {
	client, id, err := s.identify(ctx, mirror)
	switch {
	case err != nil:
		return nil, s.sourceError(mirror, err)
	case id != probed:
		return nil, invalidf("on node %d, the addresses of the source of mirror %s lead to both cluster %s and cluster %s; "+
			"correct the source's advertised.listeners, or bootstrap.servers in the properties file", s.o.NodeID, mirror, probed, id)
	}
	return client, nil
}

// probeNodes returns the running nodes with their responses, and the nodes that are down.
func (s *Service) probeNodes(ctx context.Context, img *metadata.Image, mirror string, logs ...*adminv1.ProbeSourceRequest_Log,
) (nodes []int32, results []*adminv1.ProbeSourceResponse, unchecked []int32) {
	nodes = []int32{s.o.NodeID}
	for _, b := range img.Brokers() {
		switch {
		case b.ID == s.o.NodeID:
		case b.Fenced:
			unchecked = append(unchecked, b.ID)
		default:
			nodes = append(nodes, b.ID)
		}
	}
	req := &adminv1.ProbeSourceRequest{Mirror: mirror, TimeoutMs: client.MillisLeft(ctx), Logs: logs}
	results = make([]*adminv1.ProbeSourceResponse, len(nodes))
	var all sync.WaitGroup
	for i, node := range nodes {
		all.Go(func() { results[i] = s.probeNode(ctx, node, req) })
	}
	all.Wait()
	return nodes, results, unchecked
}

func agreedSource(mirror string, nodes []int32, results []*adminv1.ProbeSourceResponse) (string, error) {
	var failed []int32
	var cause string
	for i, r := range results {
		if r.GetError() != "" && (cause == "" || cause == r.GetError()) {
			failed, cause = append(failed, nodes[i]), r.GetError()
		}
	}
	if len(failed) > 0 {
		slices.Sort(failed)
		return "", invalidf("node %s cannot read the source of mirror %s: %s", client.IDs(failed), mirror, cause)
	}
	id := results[0].GetClusterId()
	for i, r := range results {
		if r.GetClusterId() != id {
			return "", invalidf("the source of mirror %s is cluster %s on node %d, but cluster %s on node %d; correct the properties files",
				mirror, id, nodes[0], r.GetClusterId(), nodes[i])
		}
	}
	return id, nil
}
