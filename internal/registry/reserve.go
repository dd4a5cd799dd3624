package registry

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	registryv1 "github.com/chronik-stream/chronik/proto/registry/v1"
)

// The metadata reserves each range of schema IDs before the log uses it, so that no loss of the log leads back to that range.

// unreservedID is the temporary error of a write whose IDs the metadata has not reserved.
type unreservedID int32

func (id unreservedID) Error() string {
	return fmt.Sprintf("the metadata has not reserved the schema IDs up to %d yet", int32(id))
}

// checkReserved implements state.Options.Reserved.
func (s *Schemas) checkReserved(id int32) error {
	if s.settings.Controller.Image().ReserveSchemaIDs(id) != nil {
		return unreservedID(id)
	}
	return nil
}

func (s *Schemas) reserve(ctx context.Context, id int32) error {
	answer, err := s.settings.Controller.Submit(ctx, &clusterv1.Command{Kind: &clusterv1.Command_ReserveSchemaIds{
		ReserveSchemaIds: &clusterv1.ReserveSchemaIDs{Id: id},
	}})
	if err == nil {
		err = metadata.AnswerError(answer)
	}
	if err == nil && s.checkReserved(id) != nil {
		err = s.options.Quorum.Sync(ctx)
	}
	if err != nil {
		return fmt.Errorf("cannot reserve the schema IDs up to %d in the metadata: %w", id, err)
	}
	return nil
}

// Skip makes all new IDs exceed an ID without writing to the registry's log. They then continue at a later million. It skips
// nothing if another node leads the registry, and already assigns higher IDs.
func (s *Schemas) Skip(ctx context.Context, id int32) (skipped bool, _ error) {
	if s.Served() == nil && s.leaderFloor(ctx) >= id {
		return false, nil
	}
	answer, err := s.settings.Controller.Submit(ctx, &clusterv1.Command{Kind: &clusterv1.Command_ReserveSchemaIds{
		ReserveSchemaIds: &clusterv1.ReserveSchemaIDs{Id: id, Skip: true},
	}})
	if err == nil {
		err = metadata.AnswerError(answer)
	}
	if err == nil {
		err = s.options.Quorum.Sync(ctx)
	}
	if err == nil && metadata.SchemaIDFloor(s.settings.Controller.Image().RegistryEpoch()) < min(id, metadata.MaxSchemaIDFloor) {
		err = errors.New("the metadata has not skipped the IDs yet")
	}
	return err == nil, err
}

// leaderFloor returns the ID above which the leader assigns new ones, or 0 if that is unknown.
func (s *Schemas) leaderFloor(ctx context.Context) int32 {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	req := &registryv1.Request{Method: http.MethodGet, Path: []byte("/chronik/id-floor"), Caller: &registryv1.Caller{NoAuthorizer: true}}
	resp, err := s.Call(ctx, req, func(attempt func() error) error { return attempt() })
	var body struct{ IDFloor int32 }
	if err != nil || json.Unmarshal(resp.GetBody(), &body) != nil {
		return 0
	}
	return body.IDFloor
}

// reserveLoaded reserves the IDs that the log had before an upgrade or an import from Kafka, until ctx is done.
func (s *Schemas) reserveLoaded(ctx context.Context) {
	var retry <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.unreserved:
		case <-retry:
		}
		if p := s.published.Load(); p != nil && s.checkReserved(p.state.Reach()) != nil {
			_ = s.reserve(ctx, p.state.Reach()) // the retry finds out from the image whether the command took effect
			retry = time.After(time.Second)
		}
	}
}
