package follower

import (
	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/registry/state"
	"github.com/chronik-stream/chronik/internal/schema/schemalog"
)

// replay builds the state of a source's registry from the records of its topic.
type replay interface {
	apply(schemalog.Record) error
	bytes() int64
	// result returns the same pointer until a record is applied or local changes.
	result(local *state.State) (*state.State, state.Omissions, error)
}

func newReplay(topic string) replay {
	if topic == state.Topic {
		return &builtInReplay{current: state.Empty("")}
	}
	r := &externalReplay{}
	r.log = r.translation.NewLog()
	return r
}

// builtInReplay replays the topic of a Chronik registry.
type builtInReplay struct{ current *state.State }

func (r *builtInReplay) apply(record schemalog.Record) error {
	next, err := r.current.ApplyMirrored(coordinator.Record{Key: record.Key, Value: record.Value}, record.Millis)
	if err == nil {
		r.current = next
	}
	return err
}

func (r *builtInReplay) bytes() int64 { return r.current.Usage().Bytes }

func (r *builtInReplay) result(local *state.State) (*state.State, state.Omissions, error) {
	r.current = r.current.TrimPurges(local)
	return r.current, state.Omissions{}, nil
}

// externalReplay replays the topic of Confluent Schema Registry or Karapace.
type externalReplay struct {
	log         *schemalog.Log
	translation state.Translation
	current     *state.State // nil if the log has changed since
	local       *state.State // for which current was translated
	omitted     state.Omissions
}

func (r *externalReplay) apply(record schemalog.Record) error {
	r.log.Apply(record)
	r.current = nil
	return nil
}

func (r *externalReplay) bytes() int64 { return r.log.Bytes() }

func (r *externalReplay) result(local *state.State) (*state.State, state.Omissions, error) {
	if r.current == nil || r.local != local {
		current, omitted, err := r.translation.Update(r.log, local)
		if err != nil {
			return nil, state.Omissions{}, err
		}
		r.current, r.local, r.omitted = current, local, omitted
	}
	return r.current, r.omitted, nil
}
