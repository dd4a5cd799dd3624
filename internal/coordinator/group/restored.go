package group

import "github.com/chronik-stream/chronik/internal/coordinator"

// The members in a restore point belong to the source cluster. A restored group drops them when it loads. Otherwise new
// members would wait for their sessions to expire, and operators could not reset the offsets until then.

// withoutRestoredMembers returns the record that a loaded classic group starts from, and writes it if it is new.
func (g *group) withoutRestoredMembers(now coordinator.Now, res *coordinator.Result) Metadata {
	if !g.restored || len(g.loaded.Members) == 0 {
		return g.loaded
	}
	empty := Metadata{ProtocolType: g.loaded.ProtocolType, Generation: g.loaded.Generation + 1, StateMillis: now.Millis}
	res.Then = append(res.Then, write(g.id, groupRecord(g.id, empty)))
	return empty
}

func (r *roster[K, S]) removeAll(now coordinator.Now) coordinator.Result {
	res := coordinator.Result{Key: r.id}
	var ids []string
	for _, mb := range r.Snapshot() {
		ids = append(ids, mb.ID)
	}
	if len(ids) > 0 {
		r.remove(now, ids, &res)
	}
	return res
}
