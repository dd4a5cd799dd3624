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
	referenced map[string]*version // by the name of the reference; nil if the topic lacks it
}

func findUncopied(current *state.State, log *schemalog.Log, versions []*schemalog.Version) uncopied {
	copies := map[*schemalog.Version]*version{}
	var copyOf func(v *schemalog.Version) *version
	copyOf = func(v *schemalog.Version) *version {
		if v == nil || copies[v] != nil {
			return copies[v]
		}
		c := &version{subject: v.Subject, schema: *v.Schema, referenced: map[string]*version{}}
		copies[v] = c
		for _, r := range v.References {
			c.referenced[r.Name] = copyOf(log.Referenced(r))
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
// replay. A recovery must be able to restore the earlier meaning of an ID, so any import passes if the topic is unavailable, or if
// the registry may have lost schemas.
func (g *Guard) AdmitImport(ctx context.Context, current *state.State, subject string, imported *state.Schema) error {
	img := g.image.Load()
	t, f := img.TopicByName(g.o.Topic), g.latest.Load()
	mayRecover := metadata.SchemaIDFloor(img.RegistryEpoch()) > 0
	isReservation := subject == schema.PlaceholderSubject || subject == schema.ReservedSubject
	if t == nil || isReservation || mayRecover || current.Assigned(imported.ID) != nil {
		return nil
	}
	if f == nil || f.topic != t.ID {
		var err error
		switch f, err = g.compare(ctx, t, current, func(*findings) bool { return false }); {
		case err != nil && ctx.Err() != nil:
			return fmt.Errorf("cannot read the schema IDs in topic %s (registry.external.topic): %w", t.Name, err)
		case err != nil:
			return nil
		}
	}
	agrees := func(v *version) bool {
		return v.subject == subject && f.uncopied.mayBeServedDifferently(v) || v.means(current, imported, map[*version]bool{})
	}
	if theirs := f.uncopied.byID[imported.ID]; len(theirs) > 0 && !slices.ContainsFunc(theirs, agrees) {
		return state.Errorf(state.CodeNotPermitted, "ID %d has another schema in subject '%s' of topic %s, whose records would then decode wrongly; "+
			"check the source of the import, or set registry.external.topic= if no record uses that topic's IDs.", imported.ID, theirs[0].subject, t.Name)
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

// means reports whether the version and its references have the meaning of a schema, whatever their subjects and numbers.
func (v *version) means(current *state.State, ours *state.Schema, visited map[*version]bool) bool {
	if visited[v] {
		return true
	}
	visited[v] = true
	theirs := v.schema
	theirs.References = nil
	for _, r := range ours.References {
		theirs.References = append(theirs.References, schema.Reference{Name: r.Name, Subject: r.Subject, Version: int(r.Version)})
		wanted, used := v.referenced[r.Name], current.Referenced(r)
		if wanted != nil && used != nil && used.ID != wanted.schema.ID && !wanted.means(current, current.SchemaOf(used), visited) {
			return false
		}
	}
	return len(ours.References) == len(v.schema.References) && current.Matches(ours, &theirs)
}
