package registry

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/registry/state"
	"github.com/chronik-stream/chronik/internal/security/acl"
	"github.com/chronik-stream/chronik/internal/security/audit"
	registryv1 "github.com/chronik-stream/chronik/proto/registry/v1"
)

// compactedStore runs the state machine on a log that commits and compacts immediately. test/fake/sim has the real log.
type compactedStore struct {
	mu       sync.Mutex
	maxBytes int64
	machine  *state.Machine
	records  map[string][]byte
	// beforeUpdate runs once, between the check of a request and its write.
	beforeUpdate func()
}

// load replaces the machine with one that has read only the compacted log.
func (s *compactedStore) load(t testing.TB) {
	s.machine = state.New(state.Options{MaxBytes: s.maxBytes, Publish: func(*state.State, error) {}})
	for _, key := range slices.Backward(slices.Sorted(maps.Keys(s.records))) { // versions before their schemas
		if err := s.machine.Apply(coordinator.Record{Key: []byte(key), Value: s.records[key], Position: coordinator.Committed}); err != nil {
			t.Fatal(err)
		}
	}
	s.machine.Loaded(coordinator.Now{})
}

func (s *compactedStore) Read(context.Context) (current *state.State, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.machine.Read(func(read *state.State, e error) { current, err = read, e }).Replies[0](nil)
	return current, err
}

func (s *compactedStore) Update(_ context.Context, change state.Change) (wrote bool, err error) {
	if before := s.beforeUpdate; before != nil {
		s.beforeUpdate = nil
		before()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	result := s.machine.Update(coordinator.Now{Millis: 1000}, change, func(w bool, e error) { wrote, err = w, e })
	for _, r := range result.Records {
		r.Position = coordinator.Committed
		if err := s.machine.Apply(r); err != nil {
			return false, err
		}
		s.records[string(r.Key)] = r.Value
		if r.Value == nil {
			delete(s.records, string(r.Key))
		}
	}
	result.Replies[0](nil)
	return wrote, err
}

// rig is a Server with its API. The user of a request is trusted; "admin" is a super user.
type rig struct {
	t      testing.TB
	store  *compactedStore
	server *Server
	api    *API
	acls   *acl.Set
	user   string
	mixed  bool // the cluster is below metadata.LevelUnparsedSchemas
	audit  strings.Builder
	// unwritable is the error of each change, as in a subject that a mirror copies.
	unwritable error
}

func newRig(t testing.TB) *rig {
	r := &rig{t: t, store: &compactedStore{maxBytes: 256 << 20, records: map[string][]byte{}}, acls: acl.NewSet(), user: "admin"}
	r.store.load(t)
	log := audit.New(slog.New(slog.NewTextHandler(&r.audit, nil)))
	api := NewAPI(APIOptions{
		Store: r.store, ACLs: func() *acl.Set { return r.acls }, ClusterID: func() string { return "cluster" }, Version: "1.2.3", Audit: log,
		RequireLevel: func(what string) error {
			if r.mixed {
				return state.Errorf(state.CodeNotPermitted, "%s require an upgrade", what)
			}
			return nil
		},
		Admit:       func(context.Context, *state.State, string) (int32, error) { return 0, nil },
		AdmitImport: func(context.Context, *state.State, string, *state.Schema) error { return nil },
		Shadowed:    func(_ context.Context, _ *state.State, _ int32, subject string) bool { return subject == "shadowed" },
		Writable:    func(*state.State, string) error { return r.unwritable },
		Denied: func(who audit.Who, op acl.Operation, _ acl.ResourceType, name, rule string) {
			log.Refused(who, op.String(), name, rule)
		},
	})
	r.api = api
	ready := make(chan struct{})
	close(ready)
	r.server = NewServer(Options{
		Call: serveOnce(api), Ready: ready, Timeout: time.Minute, Logger: slog.New(slog.DiscardHandler), Registerer: prometheus.NewRegistry(),
		Authorization: &acl.Settings{SuperUsers: []string{"User:admin"}},
		Authenticate: func(_ *http.Request, who *audit.Who) error {
			who.User = r.user
			return nil
		},
	})
	return r
}

// send takes a request as "METHOD /path body".
func (r *rig) send(request string, headers ...string) *httptest.ResponseRecorder {
	method, rest, _ := strings.Cut(request, " ")
	target, body, _ := strings.Cut(rest, " ")
	req := httptest.NewRequest(method, target, strings.NewReader(body))
	for i := 0; i < len(headers); i += 2 {
		req.Header.Set(headers[i], headers[i+1])
	}
	w := httptest.NewRecorder()
	r.server.ServeHTTP(w, req)
	return w
}

// want checks a response. An error code expects that rejection. A JSON text expects status 200 and a body with at least its
// members, where null stands for an absent one.
func (r *rig) want(request string, want any) {
	r.t.Helper()
	w, status := r.send(request), http.StatusOK
	if code, ok := want.(int); ok {
		status, want = state.Code(code).Status(), fmt.Sprintf(`{"error_code":%d}`, code)
	}
	var wanted, got any
	if err := json.Unmarshal([]byte(want.(string)), &wanted); err != nil {
		r.t.Fatal(err)
	}
	if w.Code != status || json.Unmarshal(w.Body.Bytes(), &got) != nil || !includes(got, wanted) {
		r.t.Errorf("%.300s\n got %d %.500s\nwant %d %.500s", request, w.Code, w.Body, status, want)
	}
}

func includes(got, want any) bool {
	switch want := want.(type) {
	case map[string]any:
		members, ok := got.(map[string]any)
		for name := range want {
			ok = ok && includes(members[name], want[name])
		}
		return ok
	case []any:
		elements, ok := got.([]any)
		return ok && slices.EqualFunc(elements, want, includes)
	}
	return got == want
}

// script alternates requests and what want expects of them. It runs twice, the second time with a failover to the
// compacted log before each request.
func script(t *testing.T, steps ...any) {
	t.Helper()
	for _, failover := range []bool{false, true} {
		r := newRig(t)
		for i := 0; i < len(steps) && !t.Failed(); i += 2 {
			if failover {
				r.store.load(t)
			}
			r.want(steps[i].(string), steps[i+1])
		}
	}
}

func quote(text string) string {
	quoted, _ := json.Marshal(text)
	return string(quoted)
}

// body returns a request body with a schema and further members.
func body(text string, members ...string) string {
	return `{` + strings.Join(append([]string{`"schema":` + quote(text)}, members...), ",") + `}`
}

// record returns an Avro record of integers. A name that ends in "?" has a default.
func record(fields ...string) string {
	var list []string
	for _, f := range fields {
		if name, optional := strings.CutSuffix(f, "?"); optional {
			list = append(list, `{"name":"`+name+`","type":"int","default":0}`)
		} else {
			list = append(list, `{"name":"`+name+`","type":"int"}`)
		}
	}
	return `{"type":"record","name":"R","fields":[` + strings.Join(list, ",") + `]}`
}

// register returns the request that registers a schema.
func register(subject, text string, members ...string) string {
	return "POST /subjects/" + subject + "/versions " + body(text, members...)
}

const (
	holder    = `{"type":"record","name":"Holder","fields":[{"name":"r","type":"R"}]}`
	holderRef = `"references":[{"name":"R","subject":"r","version":1}]`
)

// serveOnce is Options.Call without a leader and without retries.
func serveOnce(api *API) func(context.Context, *registryv1.Request, Gate) (*registryv1.Response, error) {
	return func(ctx context.Context, req *registryv1.Request, gate Gate) (resp *registryv1.Response, _ error) {
		err := gate(func() (err error) {
			resp, err = api.Serve(ctx, req)
			return err
		})
		return resp, err
	}
}

func openGate(attempt func() error) error { return attempt() }
