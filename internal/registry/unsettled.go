package registry

import (
	"bytes"
	"errors"
	"reflect"

	"github.com/chronik-stream/chronik/internal/registry/state"
)

// serveUnsettled serves a request that changes nothing, and that has the same outcome with and without the records that the leader
// has inherited. Consumers can then decode records while the partition is below its min ISR.
func (c *call) serveUnsettled(r *route, unsettled *state.UnsettledError) (any, error) {
	c.unwritable, c.state = unsettled, unsettled.With
	with, errWith := r.handle(c)
	rejection, isRejected := errors.AsType[*state.Error](errWith)
	switch {
	case isRejected && rejection.Code == codeForbidden:
		return nil, rejection // each further attempt would be audited
	case errWith != nil && !isRejected:
		return nil, unsettled
	}
	c.state = unsettled.Without
	without, err := r.handle(c)
	if other, ok := errors.AsType[*state.Error](err); ok && isRejected && *other == *rejection {
		return nil, rejection
	}
	if err != nil || isRejected || !c.sameResult(with, without) {
		return nil, unsettled
	}
	return without, nil
}

// sameResult ignores the version by which a request without a subject describes a schema, because any of its versions would do.
func (c *call) sameResult(a, b any) bool {
	if first, isEntity := a.(*entity); isEntity && c.vars["subject"] == "" {
		second, ok := b.(*entity)
		return ok && first.ID == second.ID && first.MaxID == second.MaxID && reflect.DeepEqual(first.Content, second.Content)
	}
	first, errFirst := encode(a)
	second, errSecond := encode(b)
	return errFirst == nil && errSecond == nil && bytes.Equal(first, second)
}
