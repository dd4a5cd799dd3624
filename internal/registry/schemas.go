package registry

import (
	"cmp"
	"iter"
	"slices"
	"strconv"
	"strings"

	"github.com/chronik-stream/chronik/internal/registry/state"
	"github.com/chronik-stream/chronik/internal/schema"
	"github.com/chronik-stream/chronik/internal/schema/protobuf"
	"github.com/chronik-stream/chronik/internal/security/acl"
)

// entity is a version with its schema, as the API returns it.
type entity struct {
	Subject string `json:"subject,omitempty"`
	Version int32  `json:"version"`
	ID      int32  `json:"id"`
	GUID    string `json:"guid"`
	state.Content
	Millis   int64    `json:"ts"`
	Deleted  bool     `json:"deleted"`
	Unparsed bool     `json:"unparsed,omitempty"`
	Aliases  []string `json:"aliases,omitempty"`
	MaxID    int32    `json:"maxId,omitempty"`

	EmptyValues state.EmptyValues `json:"emptyValues,omitempty"`
	Sorted      bool              `json:"sorted,omitempty"`
}

// entityOf returns a version with a text that the client can parse.
func (c *call) entityOf(v *state.Version, s *state.Schema) (*entity, error) {
	e := &entity{
		Subject: v.Subject, Version: v.Number, ID: s.ID, GUID: s.GUID, Content: s.Served(), Millis: v.Millis, Deleted: v.Deleted,
		Unparsed: s.Unparsed, EmptyValues: v.EmptyValues.Reported(), Sorted: v.Sorted,
	}
	if c.flag(javaParameter) && s.JavaRejects() {
		if err := c.takeTurn(); err != nil {
			return nil, err
		}
		e.Content = c.state.ForJava(s)
	}
	if c.flag(javaParameter) && s.MayHaveEntryConflict() {
		if err := c.takeTurn(); err != nil {
			return nil, err
		}
		e.Content = c.state.WithoutEntryConflicts(s)
	}
	if v.EmptyMetadata && e.Metadata == nil { // without it, lookups in a copy could find another ID
		e.Metadata = new(state.Metadata)
	}
	return e, nil
}

// formatted returns a version in the form that the parameter "format" selects.
func (c *call) formatted(v *state.Version, stored *state.Schema) (*entity, error) {
	e, err := c.entityOf(v, stored)
	if err != nil {
		return nil, err
	}
	format := strings.ToLower(c.query.Get("format"))
	var guard state.Guard
	switch {
	case format == "resolved" && stored.Type == schema.Avro:
		guard = c.guard // the result contains the referenced schemas
	case format != "serialized" || stored.Type != schema.Protobuf:
		return e, nil
	}
	if err := c.takeTurn(); err != nil {
		return nil, err
	}
	parsed, err := c.state.Parse(stored, guard)
	if err != nil && stored.Unparsed {
		return e, nil // the client may be able to parse the text
	}
	if err != nil {
		return nil, err
	}
	if stored.Type == schema.Protobuf && c.flag(javaScriptParameter) {
		e.Text, err = c.serializedForJavaScript(stored, parsed.Protobuf())
		return e, err
	}
	e.Text = parsed.Format(format)
	return e, nil
}

// serializedForJavaScript returns the descriptor for a JavaScript client. With the ID of the latest version, its serializer writes the
// indexes of its local file, so that request fails if the records would probably decode as another type.
func (c *call) serializedForJavaScript(stored *state.Schema, parsed *protobuf.Schema) (string, error) {
	if c.state.HasCopiedPlaceholders(stored) {
		return parsed.SerializedWithoutPlaceholders(), nil
	}
	selectsLatest := c.vars["version"] == "latest" || c.query.Has("key") // the latter by its metadata
	if name := parsed.ShiftedForJavaScript(); selectsLatest && name != "" {
		return "", state.Errorf(state.CodeInvalidSchema, "With schema %d, records of %s from the JavaScript serializer would decode as "+
			"another type, because it gives map fields no message index; disable useLatestVersion and useLatestWithMetadata in the "+
			"client, or move the map fields after the nested messages and register the file again.", stored.ID, name)
	}
	return parsed.Serialized(), nil
}

// namesContext reports whether the parameter "subject" selects a named context, in which an ID has another meaning.
func (c *call) namesContext() bool {
	prefix, _ := schema.SplitContext(c.query.Get("subject"))
	return prefix != ""
}

// uses returns the readable versions of the schema whose ID or GUID is in the path. There is at least one.
func (c *call) uses() (visible []*state.Version, _ error) {
	var found []*state.Schema
	if guid, valid := state.ParseGUID(c.vars["guid"]); valid {
		found = c.state.ByGUID(guid)
	} else if id, err := strconv.ParseInt(c.vars["id"], 10, 32); err == nil && c.state.Schema(int32(id)) != nil && !c.namesContext() {
		found = append(found, c.state.Schema(int32(id)))
	}
	var hidden *state.Version
	for _, s := range found {
		for v := range c.state.Uses(s.ID) {
			if c.readable(v) {
				visible = append(visible, v)
			} else {
				hidden = cmp.Or(hidden, v)
			}
		}
	}
	switch name := cmp.Or(c.vars["id"], c.vars["guid"]); {
	case len(visible) > 0:
		return visible, nil
	case hidden == nil:
		return nil, state.Errorf(state.CodeSchemaNotFound, "Schema %.40s not found", name)
	default:
		_ = c.require(acl.Describe, hidden.Subject) // audits the denial; its error would reveal the subject
		return nil, state.Errorf(codeForbidden, "User is denied operation %s on all subjects of schema %.40s.", acl.Describe, name)
	}
}

// schemaByID describes a schema by one of its versions. It prefers the subject in the query, and then live versions.
func (c *call) schemaByID() (*entity, error) {
	uses, err := c.uses()
	if err != nil {
		return nil, err
	}
	asked := strings.TrimPrefix(c.query.Get("subject"), ":.:")
	wanted := c.state.Target(asked)
	rank := func(v *state.Version) (n int) {
		if v.Subject != wanted {
			n += 2
		}
		if v.Deleted {
			n++
		}
		return n
	}
	v := slices.MinFunc(uses, func(a, b *state.Version) int { return rank(a) - rank(b) })
	if c.vars["id"] != "" && asked != "" && v.Subject != wanted && c.o.Shadowed(c.ctx, c.state, v.ID, asked) {
		return nil, state.Errorf(state.CodeSchemaNotFound,
			"Schema %d of subject '%s' is in a named context of the old registry; use that registry for its records.", v.ID, asked)
	}
	if v.EmptyMetadata && c.state.SchemaOf(v).HasDerivedGUID() { // Java's serializers can compute the GUID from this response
		plain := *v
		plain.EmptyMetadata, v = false, &plain
	}
	return c.formatted(v, c.state.SchemaOf(v))
}

func (c *call) getSchema() (any, error) {
	e, err := c.schemaByID()
	if err == nil && c.flag("fetchMaxId") {
		e.MaxID = c.state.MaxID()
	}
	return e, err
}

func (c *call) getSchemaText() (any, error) { return textOf(c.schemaByID()) }

func textOf(e *entity, err error) (any, error) {
	if err != nil {
		return nil, err
	}
	return verbatim(e.Text), nil
}

// listUses lists one item for each visible version that has a schema. Equal neighbors are listed once.
func listUses[T comparable](c *call, f state.Filter, item func(*state.Version) T) (any, error) {
	uses, err := c.uses()
	if err != nil {
		return nil, err
	}
	var items []T
	for _, v := range uses {
		if f.Accepts(v.Deleted) {
			items = append(items, item(v))
		}
	}
	return page(c, slices.Values(slices.Compact(items)), unlimited)
}

func (c *call) listSchemaSubjects() (any, error) {
	return listUses(c, c.filter(), func(v *state.Version) string { return v.Subject })
}

func (c *call) listSchemaVersions() (any, error) {
	type item struct {
		Subject string `json:"subject"`
		Version int32  `json:"version"`
	}
	return listUses(c, c.filter(), func(v *state.Version) item { return item{v.Subject, v.Number} })
}

func (c *call) listSchemaIDs() (any, error) {
	type item struct {
		Context string `json:"context"`
		ID      int32  `json:"id"`
	}
	return listUses(c, state.All, func(v *state.Version) item { return item{defaultContext, v.ID} })
}

// maxListedSchemas is Confluent's default and maximum for a page of schemas.
const maxListedSchemas = 1000

func (c *call) listSchemas() (any, error) { return page(c, c.matchingSchemas, maxListedSchemas) }

func (c *call) matchingSchemas(yield func(*entity) bool) {
	prefix, ruleType, withAliases := c.subjectPrefix(), c.query.Get("ruleType"), c.flag("aliases")
	hasPrefix := func(subject string) bool { return strings.HasPrefix(subject, prefix) }
	walked := prefix
	if withAliases {
		walked = "" // an alias with the prefix may point anywhere
	}
	for subject := range where(c.state.Subjects(walked, c.filter()), c.visible) {
		var aliases []string
		if withAliases {
			aliases = slices.Collect(where(slices.Values(c.state.AliasesOf(subject)), c.visible))
		}
		if !hasPrefix(subject) && !slices.ContainsFunc(aliases, hasPrefix) {
			continue
		}
		versions := c.state.Versions(subject, c.filter())
		if c.flag("latestOnly") {
			versions = versions[len(versions)-1:]
		}
		for _, v := range versions {
			e, _ := c.entityOf(v, c.state.SchemaOf(v)) // page has taken the turn
			e.Aliases = aliases
			if (ruleType == "" || e.RuleSet.HasType(ruleType)) && !yield(e) {
				return
			}
		}
	}
}

// getIDFloor returns the ID above which the next new schema gets its own. Beside a mirror or the topic of another registry, that
// is far above the highest assigned ID.
func (c *call) getIDFloor() (any, error) {
	if err := c.requireSettings(state.Global); err != nil {
		return nil, err
	}
	floor, err := c.o.Admit(c.ctx, c.state, state.Global)
	return map[string]int32{"idFloor": max(floor, c.state.Floor(0))}, err
}

func (c *call) getOrigin() (any, error) {
	if err := c.requireSettings(state.Global); err != nil {
		return nil, err
	}
	return map[string]bool{"neverCopied": c.state.NeverCopied()}, nil
}

func (c *call) listRetiredIDs() (any, error) {
	if err := c.requireSettings(state.Global); err != nil {
		return nil, err
	}
	type item struct {
		ID     int32         `json:"id"`
		GUID   string        `json:"guid"`
		Record *state.Schema `json:"record,omitempty"`
	}
	withRecords := c.flag("records")
	return page(c, func(yield func(item) bool) {
		for s := range c.state.Retired() {
			next := item{ID: s.ID, GUID: s.GUID}
			if withRecords && c.seesPins(s) {
				next.Record = s
			}
			if !yield(next) {
				return
			}
		}
	}, unlimited)
}

// seesPins reports whether the client may list each subject that the record of a permanently deleted schema names.
func (c *call) seesPins(s *state.Schema) bool {
	for _, pin := range s.Pins {
		if !c.visible(pin.Subject) {
			return false
		}
	}
	return true
}

// checkRetiredID reports whether the ID in the body had that schema, and was deleted permanently.
func (c *call) checkRetiredID() (any, error) {
	if err := c.requireSettings(state.Global); err != nil {
		return nil, err
	}
	sub, err := c.submissionTo(state.Global)
	if err != nil {
		return nil, err
	}
	if err := c.takeTurn(); err != nil {
		return nil, err
	}
	return map[string]bool{"retired": c.state.IsRetired(sub)}, nil
}

func where[T any](values iter.Seq[T], keep func(T) bool) iter.Seq[T] {
	return func(yield func(T) bool) {
		for v := range values {
			if keep(v) && !yield(v) {
				return
			}
		}
	}
}
