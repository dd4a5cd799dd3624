package history

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"time"
)

// The events that the registry's clients count.
const (
	registeredSchema = "registered"
	conflictSchema   = "conflicts"
	deletedSchema    = "deleted"
	readSchema       = "reads"
	failedRequest    = "failed requests"
	validRecord      = "valid records"
	invalidRecord    = "rejected records"
)

// RegistryEvents counts what the clients of the schema registry did.
type RegistryEvents map[string]int

// Missing returns the events that never happened.
func (e RegistryEvents) Missing() []string {
	all := []string{registeredSchema, conflictSchema, deletedSchema, readSchema, failedRequest, validRecord, invalidRecord}
	return slices.DeleteFunc(all, func(name string) bool { return e[name] > 0 })
}

// String is one line.
func (e RegistryEvents) String() string { return formatEvents("registry", e) }

// ReduceToRegistry drops most other load, so that the same faults need a fraction of the CPU time. Call it before Load.
func (w *Workload) ReduceToRegistry(kinds []Kind) {
	w.Kinds, w.Pace, w.TopicPace = kinds, 400*time.Millisecond, 5*time.Second
	w.Tails, w.Members = 0, 0
	w.PollOffsets, w.Transactions, w.Groups, w.Queue = false, false, false, false
	w.Registry.Pace = 400 * time.Millisecond
}

// registryWorkload works in rounds. In each, incompatible schemas compete through all nodes for the next version of one
// subject, and another subject is created and deleted. A topic validates its values against the first subject.
type registryWorkload struct {
	*Workload
	client         *registryClient
	topic, subject string
	fresh          chan *registration // just acknowledged, for the producer

	statsMu sync.Mutex
	events  RegistryEvents
	history registryHistory
	created bool // the topic exists
}

func newRegistryWorkload(w *Workload) *registryWorkload {
	topic := "validated-" + w.Run
	return &registryWorkload{
		Workload: w, client: newRegistryClient(w.Registry), topic: topic, subject: topic + "-value",
		fresh: make(chan *registration, 8), events: RegistryEvents{},
	}
}

func (x *registryWorkload) anyHost() string {
	return x.Registry.Hosts[rand.IntN(len(x.Registry.Hosts))]
}

// note counts an event, and calls change with the history locked.
func (x *registryWorkload) note(event string, change func(*registryHistory)) {
	x.statsMu.Lock()
	defer x.statsMu.Unlock()
	if event != "" {
		x.events[event]++
	}
	if change != nil {
		change(&x.history)
	}
}

func (x *registryWorkload) report(a anomaly, format string, args ...any) {
	x.note("", func(h *registryHistory) { h.found = append(h.found, finding{a, fmt.Sprintf(format, args...)}) })
}

// failed records a request whose outcome is unknown. Faults explain a missing response or a server error, but no other.
func (x *registryWorkload) failed(err error) {
	x.note(failedRequest, nil)
	if status := statusOf(err); status != 0 && status < http.StatusInternalServerError {
		x.report(unexpectedReply, "%v", err)
	}
}

// run does not wait for a round to end, so that a node that hangs does not pause the requests to the others.
func (x *registryWorkload) run(ctx context.Context) {
	defer x.client.CloseIdleConnections()
	var running sync.WaitGroup
	defer running.Wait()
	running.Go(func() { x.produceValidated(ctx) })
	kinds := slices.Sorted(maps.Keys(fieldDefaults))
	for round := 0; ctx.Err() == nil; round++ {
		for i, host := range x.Registry.Hosts {
			s := testSchema{x.serial.Add(1), fmt.Sprint("f", round), kinds[i%len(kinds)]}
			running.Go(func() { x.register(ctx, host, x.subject, s) })
		}
		x.pause(ctx, rand.N(x.Registry.Pace))
		running.Go(func() { x.registerAndDelete(ctx) })
		x.pause(ctx, rand.N(x.Registry.Pace))
		running.Go(func() { x.readOlder(ctx) })
	}
}

// register returns nil unless the registration was acknowledged. It reads the schema back through any node.
func (x *registryWorkload) register(ctx context.Context, host, subject string, s testSchema) *registration {
	var reply schemaReply
	switch err := x.client.do(ctx, host, http.MethodPost, "/subjects/"+subject+"/versions", &s, &reply); {
	case statusOf(err) == http.StatusConflict && subject == x.subject:
		x.note(conflictSchema, nil)
		return nil
	case err != nil:
		x.failed(err)
		return nil
	}
	r := &registration{subject: subject, id: reply.ID, schema: s}
	x.note(registeredSchema, func(h *registryHistory) {
		h.registrations, h.meanings = append(h.registrations, r), append(h.meanings, meaning{r.id, s})
	})
	select {
	case x.fresh <- r:
	default: // the topic is unavailable
	}
	_ = x.read(ctx, x.anyHost(), r, rand.IntN(2) == 0) // read records its failure
	return r
}

// registerAndDelete often deletes the schema with the highest ID, which a careless counter would assign again.
func (x *registryWorkload) registerAndDelete(ctx context.Context) {
	serial := x.serial.Add(1)
	r := x.register(ctx, x.anyHost(), fmt.Sprintf("brief-%s-%d", x.Run, serial), testSchema{serial, "f", "long"})
	if r == nil || !x.delete(ctx, r, "", &r.softDeleting) {
		return
	}
	_ = x.read(ctx, x.anyHost(), r, false)
	if rand.IntN(4) > 0 && x.delete(ctx, r, "?permanent=true", &r.hardDeleting) {
		x.note(deletedSchema, func(*registryHistory) { r.hardDeleted = time.Now() })
	}
}

func (x *registryWorkload) delete(ctx context.Context, r *registration, query string, requested *time.Time) bool {
	x.note("", func(*registryHistory) { *requested = time.Now() })
	err := x.client.do(ctx, x.anyHost(), http.MethodDelete, "/subjects/"+r.subject+query, nil, new([]int))
	if err != nil {
		x.failed(err)
	}
	return err == nil
}

func (x *registryWorkload) readOlder(ctx context.Context) {
	var r *registration
	x.note("", func(h *registryHistory) {
		if n := len(h.registrations); n > 0 {
			r = h.registrations[rand.IntN(n)]
		}
	})
	if r != nil {
		_ = x.read(ctx, x.anyHost(), r, rand.IntN(2) == 0)
	}
}

// read returns an error if the node neither found the schema nor denied that it exists.
func (x *registryWorkload) read(ctx context.Context, host string, r *registration, bySubject bool) (err error) {
	read, reply := schemaRead{of: r, node: host, bySubject: bySubject, requested: time.Now()}, schemaReply{ID: r.id}
	if bySubject {
		err = x.client.do(ctx, host, http.MethodPost, "/subjects/"+r.subject, &r.schema, &reply)
	} else {
		err = x.client.do(ctx, host, http.MethodGet, fmt.Sprint("/schemas/ids/", r.id), nil, &reply)
	}
	if err != nil && statusOf(err) != http.StatusNotFound {
		x.failed(err)
		return err
	}
	read.found, read.received = err == nil && reply.ID == r.id, time.Now()
	x.note(readSchema, func(h *registryHistory) {
		if h.reads = append(h.reads, read); err == nil {
			h.meanings = append(h.meanings, meaning{reply.ID, parseTestSchema(reply.Schema)})
		}
	})
	return nil
}

// check reads every registration back, through the nodes in turn, and checks the history.
func (x *registryWorkload) check(ctx context.Context, s *Summary) error {
	defer x.client.CloseIdleConnections()
	hosts := x.Registry.Hosts
	for i, r := range x.history.registrations {
		err := x.retry(ctx, func() error {
			if err := x.read(ctx, hosts[i%len(hosts)], r, false); err != nil {
				return err
			}
			return x.read(ctx, hosts[(i+1)%len(hosts)], r, true)
		})
		if err != nil {
			return fmt.Errorf("read schema %d: %w", r.id, err)
		}
	}
	if err := x.retry(ctx, func() error { return x.readVersions(ctx) }); err != nil {
		return fmt.Errorf("read the versions of %s: %w", x.subject, err)
	}
	if err := x.checkValidated(ctx); err != nil {
		return fmt.Errorf("read %s: %w", x.topic, err)
	}
	for _, f := range x.history.check() {
		s.wrong("%s: %s", f.anomaly, f.detail)
	}
	if s.Registry = maps.Clone(x.events); len(x.history.registrations) == 0 {
		s.wrong("void: no schema registration was acknowledged")
	}
	return nil
}

func (x *registryWorkload) retry(ctx context.Context, try func() error) error {
	for ; ; x.pause(ctx, 100*time.Millisecond) {
		if err := try(); err == nil || ctx.Err() != nil {
			return err
		}
	}
}

// readVersions also finds the versions whose registration was not acknowledged.
func (x *registryWorkload) readVersions(ctx context.Context) error {
	var versions []int
	path := "/subjects/" + x.subject + "/versions"
	if err := x.client.do(ctx, x.anyHost(), http.MethodGet, path, nil, &versions); err != nil && statusOf(err) != http.StatusNotFound {
		return err
	}
	h := &x.history
	h.versions = nil
	for _, version := range versions {
		var reply schemaReply
		if err := x.client.do(ctx, x.anyHost(), http.MethodGet, fmt.Sprint(path, "/", version), nil, &reply); err != nil {
			return err
		}
		s := parseTestSchema(reply.Schema)
		h.versions, h.meanings = append(h.versions, s), append(h.meanings, meaning{reply.ID, s})
	}
	return nil
}
