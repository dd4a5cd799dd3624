// Package rpc carries requests to the leader of the schema registry, as gRPC on the Raft port.
package rpc

import (
	"context"
	"errors"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/chronik-stream/chronik/internal/registry/state"
	"github.com/chronik-stream/chronik/internal/schema"
	registryv1 "github.com/chronik-stream/chronik/proto/registry/v1"
)

// Service is the registry of one node. It fails unless that node is the leader.
type Service interface {
	// Call serves an API request. A rejection is a response; an error means that the outcome is unknown.
	Call(context.Context, *registryv1.Request) (*registryv1.Response, error)
	// Resolve returns a schema, or schemas.ErrNotFound.
	Resolve(context.Context, schema.Key) (*state.Resolved, error)
}

// Conn returns the connection to a node.
type Conn func(node int32) grpc.ClientConnInterface

// Node returns the Service of another node.
func (c Conn) Node(node int32) Service { return client{registryv1.NewRegistryClient(c(node))} }

type client struct{ stub registryv1.RegistryClient }

// Call implements Service.
func (c client) Call(ctx context.Context, req *registryv1.Request) (*registryv1.Response, error) {
	resp, err := c.stub.Call(ctx, req)
	return resp, plain(err)
}

// ErrNoResponse reports that a call has reached its deadline. The caller's context may report that only later.
var ErrNoResponse = errors.New("no response in time")

// plain removes gRPC's wording from an error, which the registry's clients show to users.
func plain(err error) error {
	switch status.Code(err) {
	case codes.OK:
		return nil
	case codes.DeadlineExceeded:
		return ErrNoResponse
	case codes.Canceled:
		return errors.New("the request was canceled")
	}
	return errors.New(status.Convert(err).Message())
}

// Resolve implements Service.
func (c client) Resolve(ctx context.Context, key schema.Key) (*state.Resolved, error) {
	resp, err := c.stub.Resolve(ctx, &registryv1.ResolveRequest{Id: key.ID, Guid: key.GUID[:]})
	switch {
	case err != nil:
		return nil, plain(err)
	case resp.GetId() == 0:
		return nil, state.ErrNotFound
	}
	r := &state.Resolved{ID: resp.GetId(), Type: schema.Type(resp.GetType()), Text: resp.GetText()}
	for _, d := range resp.GetDependencies() {
		r.Dependencies = append(r.Dependencies, schema.Dependency{Name: d.GetName(), Text: d.GetText()})
	}
	for _, m := range resp.GetSubjects() {
		r.Subjects = append(r.Subjects, state.Membership{Subject: m.GetSubject(), Deleted: m.GetDeleted()})
	}
	return r, nil
}

// Register serves the requests of other nodes.
func Register(r grpc.ServiceRegistrar, local Service) {
	registryv1.RegisterRegistryServer(r, &server{local: local})
}

type server struct {
	registryv1.UnimplementedRegistryServer
	local Service
}

// Call implements registryv1.RegistryServer.
func (s *server) Call(ctx context.Context, req *registryv1.Request) (*registryv1.Response, error) {
	return s.local.Call(ctx, req)
}

// Resolve implements registryv1.RegistryServer.
func (s *server) Resolve(ctx context.Context, req *registryv1.ResolveRequest) (*registryv1.ResolveResponse, error) {
	key := schema.Key{ID: req.GetId()}
	copy(key.GUID[:], req.GetGuid())
	r, err := s.local.Resolve(ctx, key)
	switch {
	case errors.Is(err, state.ErrNotFound):
		return &registryv1.ResolveResponse{}, nil
	case err != nil:
		return nil, err
	}
	resp := &registryv1.ResolveResponse{Id: r.ID, Type: string(r.Type), Text: r.Text}
	for _, d := range r.Dependencies {
		resp.Dependencies = append(resp.Dependencies, &registryv1.ResolveResponse_Dependency{Name: d.Name, Text: d.Text})
	}
	for _, m := range r.Subjects {
		resp.Subjects = append(resp.Subjects, &registryv1.ResolveResponse_Membership{Subject: m.Subject, Deleted: m.Deleted})
	}
	return resp, nil
}
