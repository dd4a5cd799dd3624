package registry

import (
	"encoding/json"
	"errors"
	"strconv"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/registry/state"
	"github.com/chronik-stream/chronik/internal/security/acl"
)

// submission returns the schema in the body, for the subject in the path.
func (c *call) submission(op acl.Operation) (*state.Submission, error) {
	subject, err := c.subject(op)
	if err != nil {
		return nil, err
	}
	return c.submissionTo(subject)
}

func (c *call) submissionTo(subject string) (*state.Submission, error) {
	var body struct {
		state.Content
		Version      int32             `json:"version"`
		ID           int32             `json:"id"`
		GUID         string            `json:"guid"`
		Millis       int64             `json:"ts"`
		ReadMillis   int64             `json:"readTs"`
		Deleted      bool              `json:"deleted"`
		Copied       bool              `json:"copied"`
		Sorted       bool              `json:"sorted"`
		EmptyValues  state.EmptyValues `json:"emptyValues"`
		TagsToAdd    []json.RawMessage `json:"schemaTagsToAdd"`
		TagsToRemove []json.RawMessage `json:"schemaTagsToRemove"`
		KeepsTags    bool              `json:"propagateSchemaTags"`
	}
	if err := c.decode(&body); err != nil {
		return nil, err
	}
	if len(body.TagsToAdd)+len(body.TagsToRemove) > 0 {
		return nil, state.Errorf(state.CodeInvalidSchema, "The registry does not edit schema tags; put them into the schema or its metadata.")
	}
	var sent struct{ Metadata sentMetadata }
	if body.Metadata != nil {
		if err := c.decode(&sent); err != nil {
			return nil, err
		}
	}
	return &state.Submission{
		Subject: subject, Content: body.Content, Normalize: c.flag("normalize"), Version: body.Version, Guard: c.guard,
		Java: c.flag(javaParameter), NullProperties: sent.Metadata.nullProperties(), PropagateTags: body.KeepsTags,
		JavaScript: c.flag(javaScriptParameter), FailedOver: c.o.FailedOver,
		FirstLevel: c.o.RequireLevel("placeholders in Protobuf schemas") != nil,
		ID:         max(body.ID, 0), GUID: body.GUID, Millis: body.Millis, Deleted: body.Deleted, Copied: body.Copied, EmptyValues: body.EmptyValues,
		Sorted: body.Sorted, ReadMillis: body.ReadMillis,
	}, nil
}

func (c *call) lookup() (any, error) {
	return c.found(c.findVersion(func(subject string) (*state.Version, error) {
		sub, err := c.submissionTo(subject)
		if err != nil {
			return nil, err
		}
		sub.ID = 0 // clients send back whole entities
		v, err := c.state.Lookup(c.ctx, sub, c.filter())
		if err != nil || c.readable(v) {
			return v, err
		}
		sub.Among = c.readable // another producer's duplicate of an import must not hide the version that this one may read
		return c.state.Lookup(c.ctx, sub, c.filter())
	}))
}

func (c *call) register() (any, error) {
	sub, err := c.submission(acl.Write)
	if err != nil {
		return nil, err
	}
	e, err := c.tryRegister(sub, func() bool { return !c.queues.has(sub.Subject) })
	if errors.Is(err, state.ErrChanged) { // usually, another producer has registered the same schema, which needs no queue
		e, err = c.retryRegister(sub, false)
	}
	if !errors.Is(err, errContended) {
		return e, err
	}
	c.giveTurn()
	return c.queues.run(c.ctx, sub.Subject, func() (*entity, error) { return c.retryRegister(sub, true) })
}

// errContended means that a registration must wait in the queue of its subject.
var errContended = errors.New("other requests are changing the subject")

// retryRegister repeats tryRegister with the newest state.
func (c *call) retryRegister(sub *state.Submission, mayCommit bool) (e *entity, err error) {
	for {
		if c.state, err = c.o.Store.Read(c.ctx); err != nil {
			return nil, err
		}
		e, err = c.tryRegister(sub, func() bool { return mayCommit })
		if !errors.Is(err, state.ErrChanged) {
			return e, err
		}
	}
}

// tryRegister checks a submission against the request's state, and commits it unless that has changed.
func (c *call) tryRegister(sub *state.Submission, mayCommit func() bool) (*entity, error) {
	if err := c.takeTurnWithState(); err != nil { // another producer may have registered the schema meanwhile
		return nil, err
	}
	if sub.ID != 0 {
		if err := c.require(acl.AlterConfigs, state.Global); err != nil {
			return nil, err
		}
	}
	r, err := c.state.Prepare(c.ctx, sub)
	switch {
	case err != nil:
		return nil, err
	case r.Existing != nil:
		return c.alreadyRegistered(r.Existing)
	case !mayCommit():
		return nil, errContended
	}
	e, err := c.commit(sub, r)
	if r.Substitute != nil && state.IsRejection(err) && c.takeTurn() == nil {
		if v := r.Substitute(c.ctx); v != nil {
			return c.alreadyRegistered(v)
		}
	}
	return e, err
}

// alreadyRegistered returns the response to a registration that a version satisfies. Java's serializer then looks up the text of
// the response, so it gets the spelling of a copy's source. The canonical text may stand for several copied versions.
func (c *call) alreadyRegistered(v *state.Version) (*entity, error) {
	stored := c.state.SchemaOf(v)
	e, err := c.entityOf(v, stored)
	if err != nil || stored.Source == nil || !c.flag(javaParameter) {
		return e, err
	}
	if copied, known := stored.AsCopied(); known {
		e.Text = copied.Text
	}
	return e, nil
}

// commit adds the version of a registration, unless the feature level, a mirror, another registry or a limit prevents that.
func (c *call) commit(sub *state.Submission, r *state.Registration) (_ *entity, err error) {
	action := "register schema"
	if sub.ID != 0 {
		action = "import schema " + strconv.Itoa(int(sub.ID))
	}
	if r.Irregular {
		err = c.o.RequireLevel("schemas that violate their format's specification")
	} else if r.Rewritten {
		err = c.o.RequireLevel("imports of Protobuf schemas with a nested message after a map")
	}
	if err == nil && sub.ID != 0 {
		c.giveTurn()
		err = c.o.AdmitImport(c.ctx, c.state, sub.Subject, r.Schema())
	}
	if err == nil && sub.ID == 0 {
		if err := c.checkStartupSettings(sub.Subject); err != nil {
			return nil, err
		}
		c.giveTurn()
		r.IDFloor, err = c.o.Admit(c.ctx, c.state, sub.Subject)
	}
	if err != nil {
		return nil, err
	}
	var v *state.Version
	var stored *state.Schema
	err = c.update(action, sub.Subject, func(s *state.State, now int64) (records []coordinator.Record, err error) {
		v, stored, records, err = r.Commit(s, now)
		return records, err
	}, "version", strconv.Itoa(int(r.Number())))
	if err != nil {
		return nil, err
	}
	return c.entityOf(v, stored)
}

// checkStartupSettings rejects a new version if the leader would ignore a setting of the node that received the request. Any broker
// can be the leader, and without the external topic it would reuse that topic's IDs. The error is temporary, as in a rolling restart.
func (c *call) checkStartupSettings(subject string) error {
	if c.externalTopic != "" && c.externalTopic != c.o.ExternalTopic {
		return otherStartupSetting("registry.external.topic", c.externalTopic, c.o.ExternalTopic)
	}
	if c.state.UsesStartupLevel(subject) {
		return c.checkStartupLevel()
	}
	return nil
}

func (c *call) checkStartupLevel() error {
	if level := c.state.StartupLevel(); c.startupLevel != "" && c.startupLevel != level {
		return otherStartupSetting("registry.compatibility.level", string(c.startupLevel), string(level))
	}
	return nil
}

func otherStartupSetting(name, own, leaders string) error {
	return state.Errorf(state.CodeUnavailable, "This node has %[1]s=%[2]s, but the leader of "+state.Topic+" has %[1]s=%[3]s; "+
		"set the same value on all brokers, also on those without registry.listeners.", name, own, leaders)
}

func (c *call) importRetiredID() (any, error) {
	if err := c.require(acl.AlterConfigs, state.Global); err != nil {
		return nil, err
	}
	var body struct {
		ID     int32        `json:"id"`
		Record state.Schema `json:"record"`
	}
	if err := c.decode(&body); err != nil {
		return nil, err
	}
	body.Record.ID = body.ID
	if err := c.o.AdmitImport(c.ctx, c.state, "", &body.Record); err != nil {
		return nil, err
	}
	action := "import deleted schema " + strconv.Itoa(int(body.ID))
	return struct{}{}, c.update(action, state.Global, func(s *state.State, _ int64) ([]coordinator.Record, error) {
		return s.ImportRetired(body.ID, body.Record)
	})
}

func (c *call) checkCompatibility() (any, error) {
	sub, err := c.submission(acl.Describe)
	if err != nil {
		return nil, err
	}
	sub.ID = 0
	versions := c.state.Versions(sub.Subject, state.Live)
	if c.vars["version"] != "" {
		n, err := c.versionNumber()
		if err != nil {
			return nil, err
		}
		if v, err := c.state.Version(sub.Subject, n, state.Live); err == nil {
			versions = []*state.Version{v}
		} else if n != state.Latest { // any schema can be the first version
			return nil, state.Errorf(state.CodeVersionNotFound, "Version %d not found.", n)
		}
	}
	messages, err := c.state.Check(c.ctx, sub, versions)
	if e, ok := errors.AsType[*state.Error](err); ok && e.Code == state.CodeInvalidSchema && c.flag("verbose") {
		messages, err = []string{e.Message}, nil
	}
	result := struct {
		Compatible bool     `json:"is_compatible"`
		Messages   []string `json:"messages,omitzero"`
	}{Compatible: len(messages) == 0}
	if c.flag("verbose") {
		result.Messages = append([]string{}, messages...)
	}
	return result, err
}
