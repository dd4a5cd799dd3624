package registry

import (
	"context"
	"fmt"
	"time"

	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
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
