package external

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/registry/state"
	"github.com/chronik-stream/chronik/internal/schema"
	"github.com/chronik-stream/chronik/internal/schema/schemalog"
)

// uncopied has the versions of the topic whose IDs the registry lacks.
type uncopied struct {
	byID map[int32][]*version
	// mixed is set if both Karapace and another registry have written the topic.
	mixed bool
}

// version is a copy of a schemalog.Version, because the replay continues while an import reads it.
type version struct {
	subject    string
	schema     schemalog.Schema
	referenced []*version // for each reference; nil if the topic lacks it
}

func findUncopied(current *state.State, log *schemalog.Log, versions []*schemalog.Version) uncopied {
	copies := map[*schemalog.Version]*version{}
	var copyOf func(v *schemalog.Version) *version
	copyOf = func(v *schemalog.Version) *version {
		if v == nil || copies[v] != nil {
			return copies[v]
		}
		c := &version{subject: v.Subject, schema: *v.Schema}
		copies[v] = c
		for _, r := range v.References {
			c.referenced = append(c.referenced, copyOf(log.Referenced(r)))
		}
		return c
	}
	u, writers := uncopied{byID: map[int32][]*version{}}, map[bool]bool{}
	for _, v := range slices.Concat(versions, log.Duplicates()) {
		writers[v.ByKarapace()] = true
		if current.Assigned(v.ID) == nil {
			u.byID[v.ID] = append(u.byID[v.ID], copyOf(v))
		}
	}
	u.mixed = len(writers) > 1
	return u
}

// AdmitImport returns an error if an import would give another meaning to an ID that only the topic has. It waits for the first
// replay. Any import passes while the topic is unavailable, because a recovery may have to restore the earlier meaning of an ID.
func (g *Guard) AdmitImport(ctx context.Context, current *state.State, subject string, imported *state.Schema) error {
	t := g.protected()
	isReservation := subject == schema.PlaceholderSubject || subject == schema.ReservedSubject
	if t == nil || isReservation || current.Assigned(imported.ID) != nil {
		return nil
	}
	u, err := g.readUncopied(ctx, t, current)
	if err != nil && ctx.Err() != nil {
		return err
	}
	if theirs := u.contradicting(current, subject, imported); theirs != nil {
		return state.Errorf(state.CodeNotPermitted, "ID %d has another schema in subject '%s' of topic %s, whose records would then decode wrongly; "+
			"check the source of the import, or set registry.external.topic= if no record uses that topic's IDs.", imported.ID, theirs.subject, t.Name)
	}
	if source := current.WithheldFrom(imported.ID); source != "" && len(u.byID[imported.ID]) > 0 {
		return g.checkWithheld(t, imported.ID, source)
	}
	return nil
}

// checkWithheld returns an error if records from a mirrored cluster may need an ID that was not copied from there.
func (g *Guard) checkWithheld(t *metadata.Topic, id int32, source string) error {
	reject := func(remedy string) error {
		return state.Errorf(state.CodeNotPermitted, "ID %d has another schema in the mirrored cluster %s, whose records would then decode wrongly here; "+
			"delete topic %s if no record uses its IDs, or %s if none uses that cluster's.", id, source, t.Name, remedy)
	}
	img, withoutSchemas := g.image.Load(), map[string]bool{}
	for _, m := range img.Mirrors() {
		switch {
		case m.GetSourceClusterId() != source:
		case !g.o.Selects(m):
			withoutSchemas[m.GetName()] = true
		case !img.MirrorIsComplete(m): // without the guard, it would copy the ID
			return reject(fmt.Sprintf("add %s to the excluded topics of mirror %s", metadata.SchemaRegistryTopic, m.GetName()))
		}
	}
	for copied := range img.Topics() {
		if copied.Mirror.GetSourceClusterId() == source && !withoutSchemas[copied.Mirror.GetMirror()] {
			return reject("set registry.external.topic=")
		}
	}
	return nil
}

// Objections returns the check of the schemas that a mirror copies from a source cluster, or nil if they need none. It fails while
// the IDs in the topic are unknown.
func (g *Guard) Objections(ctx context.Context, current *state.State, source string) (state.Objection, error) {
	t := g.protected()
	if t == nil || t.Mirroring() && t.Mirror.GetSourceClusterId() == source {
		return nil, nil
	}
	u, err := g.readUncopied(ctx, t, current)
	if err != nil {
		return nil, err
	}
	return func(from *state.State, subject string, copied *state.Schema) string {
		theirs := u.contradicting(from, subject, copied)
		if theirs == nil {
			return ""
		}
		return fmt.Sprintf("its ID has another schema in subject %q of this cluster's topic %s, so its records do not decode; "+
			"if no record and no registry uses that topic, delete it", theirs.subject, t.Name)
	}, nil
}

// protected returns the topic, unless the registry may have lost schemas. Their recovery must not depend on a topic that may have
// assigned their IDs again.
func (g *Guard) protected() *metadata.Topic {
	img := g.image.Load()
	if metadata.SchemaIDFloor(img.RegistryEpoch()) > 0 {
		return nil
	}
	return img.TopicByName(g.o.Topic)
}

func (g *Guard) readUncopied(ctx context.Context, t *metadata.Topic, current *state.State) (uncopied, error) {
	if f := g.latest.Load(); f != nil && f.topic == t.ID {
		return f.uncopied, nil
	}
	f, err := g.compare(ctx, t, current, func(*findings) bool { return false })
	if err != nil {
		return uncopied{}, fmt.Errorf("cannot read the schema IDs in topic %s (registry.external.topic): %w", t.Name, err)
	}
	return f.uncopied, nil
}

// contradicting returns a version that gives another meaning to the ID of a schema, or nil. The owner resolves its references.
func (u uncopied) contradicting(owner *state.State, subject string, s *state.Schema) *version {
	agrees := func(v *version) bool {
		return v.subject == subject && u.mayBeServedDifferently(v) || v.means(owner, s, comparisons{})
	}
	if theirs := u.byID[s.ID]; len(theirs) > 0 && !slices.ContainsFunc(theirs, agrees) {
		return theirs[0]
	}
	return nil
}

// mayBeServedDifferently reports whether a running Karapace may serve a version in a form that does not match its record.
func (u uncopied) mayBeServedDifferently(v *version) bool {
	if v.schema.Type == schema.JSON {
		return u.mixed
	}
	return v.schema.Type == schema.Avro && v.schema.ByKarapace() && !strings.Contains(v.schema.Text, "{")
}

// comparisons has the results of version.means, by version and by the registry's ID.
type comparisons map[comparison]bool

type comparison struct {
	theirs *version
	ours   int32
}

// means reports whether the version and its references have the meaning of a schema, whatever their names, subjects and numbers.
func (v *version) means(current *state.State, ours *state.Schema, known comparisons) bool {
	key := comparison{v, ours.ID}
	if _, found := known[key]; !found {
		known[key] = true // ends a cycle
		known[key] = v.compare(current, ours, known)
	}
	return known[key]
}

func (v *version) compare(current *state.State, ours *state.Schema, known comparisons) bool {
	if ours.Retired != "" { // its digest covers the references
		return current.Matches(ours, &v.schema)
	}
	if len(ours.References) != len(v.schema.References) {
		return false
	}
	theirs := v.schema
	theirs.References = nil
	for _, r := range ours.References {
		theirs.References = append(theirs.References, schema.Reference{Name: r.Name, Subject: r.Subject, Version: int(r.Version)})
		used := current.Referenced(r)
		agrees := func(wanted *version) bool {
			return wanted == nil || used.ID == wanted.schema.ID || wanted.means(current, current.SchemaOf(used), known)
		}
		if used != nil && !slices.ContainsFunc(v.counterparts(r.Name), agrees) {
			return false
		}
	}
	return current.Matches(ours, &theirs)
}

// counterparts returns the versions that may take the place of a reference. Avro ignores its name, so another registry can
// have a different one.
func (v *version) counterparts(name string) (named []*version) {
	for i, r := range v.schema.References {
		if r.Name == name {
			named = append(named, v.referenced[i])
		}
	}
	if len(named) == 0 {
		return v.referenced
	}
	return named
}
