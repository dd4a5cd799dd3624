package registry

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/sysmon"
	"github.com/chronik-stream/chronik/internal/platform/turns"
	"github.com/chronik-stream/chronik/internal/registry/state"
	"github.com/chronik-stream/chronik/internal/schema"
	"github.com/chronik-stream/chronik/internal/security/acl"
	"github.com/chronik-stream/chronik/internal/security/audit"
	registryv1 "github.com/chronik-stream/chronik/proto/registry/v1"
)

// Store is the registry's state on its leader. binding.Schemas implements it.
type Store interface {
	// Read returns a state with every acknowledged write.
	Read(ctx context.Context) (*state.State, error)
	// Update applies a change. If wrote is set together with an error, the change may still take effect.
	Update(ctx context.Context, change state.Change) (wrote bool, err error)
}

// APIOptions are what the API needs from its node. All fields are required.
type APIOptions struct {
	Store     Store
	ACLs      func() *acl.Set
	ClusterID func() string
	Version   string
	Audit     *audit.Log
	// ExternalTopic is registry.external.topic.
	ExternalTopic string
	// RequireLevel returns an error that names what was requested, unless the cluster is at metadata.LevelUnparsedSchemas.
	RequireLevel func(what string) error
	// Admit precedes a new version that is no import. It returns an ID that the ID of a new schema must exceed.
	Admit func(ctx context.Context, state *state.State, subject string) (floor int32, _ error)
	// AdmitImport precedes an imported version.
	AdmitImport func(ctx context.Context, state *state.State, subject string, imported *state.Schema) error
	// Shadowed reports whether another registry has an ID with another schema, for a subject of that name in a named context.
	Shadowed func(ctx context.Context, state *state.State, id int32, subject string) bool
	// Writable returns an error if a subject accepts no changes, because a mirror copies it.
	Writable func(state *state.State, subject string) error
	// FailedOver is state.Submission.FailedOver.
	FailedOver func(source string) (state.Pair, bool)
	// Denied records a missing permission.
	Denied func(who audit.Who, op acl.Operation, on acl.ResourceType, name, rule string)
}

// API computes responses. It is safe for concurrent use.
type API struct {
	o      APIOptions
	work   *turns.Turns
	queues subjectQueues
}

// NewAPI returns an API.
func NewAPI(o APIOptions) *API { return &API{o: o, work: turns.New(sysmon.Procs() / 2)} }

// call is one request.
type call struct {
	*API
	ctx   context.Context
	state *state.State
	access

	vars  map[string]string // the variables in the route's path
	query url.Values
	body  []byte
	// The startup settings of the node that received the request, or "".
	externalTopic string
	startupLevel  schema.Level

	hasTurn bool
	waited  time.Duration // for the last turn
	// unwritable is the error of each change, or nil.
	unwritable error
}

// Serve handles a request. A rejection is a response. An error means that the request may be sent to the leader again.
func (a *API) Serve(ctx context.Context, req *registryv1.Request) (*registryv1.Response, error) {
	c := &call{API: a, ctx: ctx, access: a.accessOf(req.GetCaller()), body: req.GetBody()}
	c.externalTopic, c.startupLevel = req.GetExternalTopic(), schema.Level(req.GetStartupLevel())
	defer c.giveTurn()
	result, err := c.serve(req)
	if err == nil {
		var body []byte
		if body, err = encode(result); err == nil {
			return &registryv1.Response{Status: http.StatusOK, Body: body}, nil
		}
	}
	if rejection, final := errors.AsType[*state.Error](err); final {
		return rejected(rejection), nil
	}
	return nil, err
}

func (c *call) serve(req *registryv1.Request) (any, error) {
	r, vars, err := match(req.GetMethod(), string(req.GetPath()))
	if err != nil {
		return nil, err
	}
	c.vars = vars
	if c.query, err = url.ParseQuery(string(req.GetQuery())); err != nil {
		return nil, state.Errorf(http.StatusBadRequest, "Invalid query: %.100s.", err.Error())
	}
	c.state, err = c.o.Store.Read(c.ctx)
	if unsettled, ok := errors.AsType[*state.UnsettledError](err); ok {
		return c.serveUnsettled(r, unsettled)
	}
	if err != nil {
		return nil, err
	}
	return r.handle(c)
}

// takeTurn precedes slow work. The turn lasts until the request waits for the log, or has its response.
func (c *call) takeTurn() error {
	if c.hasTurn {
		return nil
	}
	waited, err := c.work.Take(c.ctx, c.who.Address)
	if err != nil {
		return errBusy
	}
	c.hasTurn, c.waited = true, waited
	return nil
}

// staleAfter is the wait for a turn after which a newer state is worth another read.
const staleAfter = 50 * time.Millisecond

// takeTurnWithState is takeTurn, but reads the state again after a long wait.
func (c *call) takeTurnWithState() error {
	if err := c.takeTurn(); err != nil || c.waited < staleAfter || c.unwritable != nil {
		return err
	}
	c.waited = 0
	ctx, cancel := context.WithTimeout(c.ctx, time.Second) // the request holds a turn, and its state is still valid
	defer cancel()
	if newer, err := c.o.Store.Read(ctx); err == nil {
		c.state = newer
	}
	return nil
}

var errBusy = errors.New("too many other requests are in progress")

func (c *call) giveTurn() {
	if c.hasTurn {
		c.hasTurn = false
		c.work.Give()
	}
}

// update applies a change, and audits it under the last permission that was required. The change may run after update has
// returned an error, so its results are valid only without one.
func (c *call) update(action, subject string, change state.Change, details ...string) error {
	if err := c.o.Writable(c.state, subject); err != nil {
		return err
	}
	return c.updateLocal(action, subject, change, details...)
}

// updateLocal is update for state that no mirror copies.
func (c *call) updateLocal(action, subject string, change state.Change, details ...string) error {
	if c.unwritable != nil {
		return c.unwritable
	}
	c.giveTurn()
	on := "subject " + subject
	if subject == state.Global {
		on = "schema registry"
	}
	wrote, err := c.o.Store.Update(c.ctx, change)
	switch {
	case wrote && err == nil:
		c.o.Audit.Changed(c.who, action, on, c.rule, details...)
	case wrote:
		c.o.Audit.Unanswered(c.who, action, on, c.rule, details...)
	}
	return err
}

// maxResponse leaves room in the 16 MiB of a message between nodes.
const maxResponse = 15 << 20

var errResponseTooLarge = state.Errorf(state.CodeTooLarge, "The response exceeds %d MiB; request less with limit and offset.", maxResponse>>20)

// verbatim is a result that needs no encoding.
type verbatim []byte

func encode(result any) ([]byte, error) {
	if body, ok := result.(verbatim); ok {
		return body, nil
	}
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	if err := e.Encode(result); err != nil {
		return nil, err
	}
	if b.Len() > maxResponse {
		return nil, errResponseTooLarge
	}
	return bytes.TrimSpace(b.Bytes()), nil
}

func rejected(e *state.Error) *registryv1.Response {
	body, err := encode(e)
	if err != nil {
		body, _ = encode(&state.Error{Code: e.Code, Message: e.Message[:maxResponse/8]}) // escaping grows text at most sixfold
	}
	return &registryv1.Response{Status: int32(e.Code.Status()), Body: body}
}
