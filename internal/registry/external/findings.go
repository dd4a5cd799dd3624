package external

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/registry/state"
	"github.com/chronik-stream/chronik/internal/schema"
	"github.com/chronik-stream/chronik/internal/schema/schemalog"
)

const manualPage = "docs/migration/schemas.md"

// findings compare one state of the registry with one state of the topic.
type findings struct {
	topic metadata.ID
	state *state.State
	// outdated is set once further records have been replayed.
	outdated bool
	// partial is set once a replay has stopped before the end of the topic. The unread records can have any ID.
	partial bool
	// reservedByMirror is set if a mirror copies the topic, and has reserved its IDs. It reserves none if it copies no schemas.
	reservedByMirror bool

	// reservable is maxID without the IDs that leave no room above them. A reservation is permanent, so a stray record must not use up the IDs.
	reservable int32
	// shrunk is set if the topic has lost records, whose IDs only these findings may still have.
	shrunk bool

	maxID      int32
	ids        map[string][]int32 // by subject
	replaced   bool               // the registry has none of the topic's IDs, and may have had them in a deleted topic
	contexts   bool               // the topic has schemas in named contexts
	trimmed    bool               // the topic has lost its first records
	misplaced  bool               // see schemalog.Log.Misplaced
	shadowed   map[int32][]string // the IDs that have another schema in a named context, with the names of its subjects
	conflicts  []int32            // the IDs with two meanings
	contested  []versionKey       // the versions with two IDs
	missing    []int32            // the IDs that a copy would add
	stranded   []int32            // the IDs that a copy would skip
	late       []versionKey       // the versions that a copy would add, although the registry has their IDs
	duplicates []versionKey       // the live versions that a copy would skip, because their IDs have another meaning in the topic
	// awaited has the versions that a copy would add, by their subject and by its aliases.
	awaited  map[string][]awaitedVersion
	uncopied uncopied
}

type versionKey struct {
	subject string
	number  int32
}

func keyOf(v *schemalog.Version) versionKey { return versionKey{v.Subject, v.Number} }

type awaitedVersion struct {
	versionKey
	id int32
}

// awaits reports whether a subject still waits for a copy, in a state that may be newer than the findings.
func (f *findings) awaits(current *state.State, subject string) bool {
	return slices.ContainsFunc(f.awaited[subject], func(v awaitedVersion) bool {
		_, absent := current.Version(v.subject, v.number, state.All)
		assigned := current.Assigned(v.id)
		return absent != nil && (assigned == nil || assigned.Retired == "")
	})
}

// awaitsKeys reports whether a subject of keys still waits for a copy.
func (f *findings) awaitsKeys(current *state.State) bool {
	for subject := range f.awaited {
		if isKey(subject) && f.awaits(current, subject) {
			return true
		}
	}
	return false
}

func isKey(subject string) bool { return strings.HasSuffix(subject, "-key") }

func (f *findings) reserve(id int32) {
	if roomAbove(id) < metadata.MaxSchemaIDFloor {
		f.reservable = max(f.reservable, id)
	}
}

// find follows the rules of a copy, so that a subject waits only for a copy that can add to it.
func (g *Guard) find(t *metadata.Topic, current *state.State) *findings {
	f := &findings{topic: t.ID, state: current, maxID: g.replay.log.HighestID(), ids: map[string][]int32{}, awaited: map[string][]awaitedVersion{}}
	f.trimmed, f.shadowed, f.duplicates = g.replay.log.Trimmed > 0, g.findShadowed(current), g.findDuplicates(current)
	f.misplaced, f.contexts = g.replay.log.Misplaced() > 0, len(g.replay.log.ForeignVersions()) > 0
	f.replaced = g.image.Load().FirstRegistryEpoch() > 0
	f.maxID = max(f.maxID, g.orphaned.Load())
	if g.findings != nil { // records keep the IDs that the topic has lost
		f.maxID, f.reservable = max(f.maxID, g.findings.maxID), g.findings.reservable
	}
	f.reserve(f.maxID)
	f.shrunk = f.trimmed || g.replay.log.HighestID() < f.maxID
	var absent []*schemalog.Version
	skipped, conflicting, restarted := map[versionKey]bool{}, map[string]bool{}, map[string]bool{}
	versions := g.replay.log.Versions()
	for _, v := range versions {
		f.ids[v.Subject] = append(f.ids[v.Subject], v.ID)
		f.reserve(v.ID)
		_, invalid := state.ParseSubject(v.Subject)
		ours := current.Assigned(v.ID)
		f.replaced = f.replaced && ours == nil
		existing, _ := current.Version(v.Subject, v.Number, state.All) // nil if there is none
		switch {
		case invalid != nil:
			skipped[keyOf(v)] = true
		case ours != nil && !g.same(current, ours, v.Schema):
			f.conflicts = append(f.conflicts, v.ID)
			skipped[keyOf(v)], conflicting[v.Subject] = true, true
		case ours != nil && ours.Retired != "":
			skipped[keyOf(v)], restarted[v.Subject] = true, restarted[v.Subject] || existing != nil
		case ours != nil && restarted[v.Subject] && (existing == nil || existing.ID != v.ID): // deleted with its subject
			skipped[keyOf(v)] = true
		case existing == nil:
			absent = append(absent, v)
		case existing.ID != v.ID:
			if !current.FollowsCopy(existing, v) {
				f.contested = append(f.contested, keyOf(v))
			}
			skipped[keyOf(v)], conflicting[v.Subject] = true, true
		}
	}
	if len(f.conflicts) > 0 { // the topic has another history, whose numbers do not show which version is newer
		for _, v := range absent {
			if latest, _ := current.Version(v.Subject, state.Latest, state.Live); latest != nil && !v.Deleted && latest.Number > v.Number {
				conflicting[v.Subject] = true
			}
		}
	}
	if len(conflicting) > 0 {
		f.conflicts = append(f.conflicts, g.findMisled(current, versions)...)
	}
	for _, v := range absent {
		isAlias := current.Target(v.Subject) != v.Subject // which accepts no import
		skipped[keyOf(v)] = conflicting[v.Subject] || isAlias || g.omitsAlias(current, v.Subject) || !g.fits(v.Schema)
	}
	g.skipDependents(current, versions, skipped)
	copied := copiedUntil(t, current, versions)
	for _, v := range absent {
		hasID := current.Assigned(v.ID) != nil
		switch {
		case hasID && (skipped[keyOf(v)] || v.Millis <= copied):
			continue
		case hasID:
			f.late = append(f.late, keyOf(v))
		case skipped[keyOf(v)]:
			f.stranded = append(f.stranded, v.ID)
			continue
		default:
			f.missing = append(f.missing, v.ID)
		}
		f.awaited[v.Subject] = append(f.awaited[v.Subject], awaitedVersion{keyOf(v), v.ID})
	}
	g.addAliases(current, f)
	f.uncopied = findUncopied(current, g.replay.log, versions)
	return f
}

// findMisled returns the IDs of live versions that the registry has too, but whose references lead to other schemas there.
func (g *Guard) findMisled(current *state.State, versions []*schemalog.Version) []int32 {
	misled := map[int32]bool{}
	differs := func(r schema.Reference) bool {
		theirs, ours := g.replay.log.Referenced(r), current.Referenced(state.Reference{Subject: r.Subject, Version: int32(r.Version)})
		return theirs != nil && ours != nil && (misled[theirs.ID] || !g.same(current, current.SchemaOf(ours), theirs.Schema))
	}
	for grown := true; grown; {
		grown = false
		for _, v := range versions {
			if !v.Deleted && !misled[v.ID] && current.Schema(v.ID) != nil && slices.ContainsFunc(v.References, differs) {
				misled[v.ID], grown = true, true
			}
		}
	}
	return slices.Collect(maps.Keys(misled))
}

// copiedUntil returns the time up to which the registry may have had the topic's versions. A permanent deletion leaves no trace of
// a version whose ID is still in use, so only a later version is known to need a copy.
func copiedUntil(t *metadata.Topic, current *state.State, versions []*schemalog.Version) int64 {
	until := current.LastCopyMillis(versions)
	if until == 0 && !t.Mirroring() {
		until = t.Mirror.GetSinceMs() // of the cutover, if there was one
	}
	if until == 0 { // a running mirror or a client has added the versions
		return math.MaxInt64
	}
	for _, v := range versions {
		if ours, _ := current.Version(v.Subject, v.Number, state.All); ours != nil && ours.ID == v.ID && !v.Deleted {
			until = max(until, v.Millis) // a soft deletion renews the timestamp
		}
	}
	return until
}

// addAliases lets an alias wait for the copy of its target. A version under its name would bypass the target's compatibility
// check, and keep the copy from setting the alias.
func (g *Guard) addAliases(current *state.State, f *findings) {
	targets := maps.Clone(f.awaited) // aliases do not chain
	for name := range g.replay.log.Configs {
		if target := g.replay.log.Alias(name); len(targets[target]) > 0 && !g.omitsAlias(current, name) {
			f.awaited[name], f.ids[name] = slices.Concat(targets[name], targets[target]), append(f.ids[name], f.ids[target]...)
		}
	}
}

func (g *Guard) findShadowed(current *state.State) map[int32][]string {
	shadowed := map[int32][]string{}
	for _, v := range g.replay.log.ForeignVersions() {
		if ours := current.Schema(v.ID); ours != nil && !g.same(current, ours, v.Schema) {
			_, name := schema.SplitContext(v.Subject)
			shadowed[v.ID] = append(shadowed[v.ID], name)
		}
	}
	return shadowed
}

// findDuplicates omits the versions that an operator has added with a new ID, under their former number or another.
func (g *Guard) findDuplicates(current *state.State) (lacking []versionKey) {
	for _, v := range g.replay.log.Duplicates() {
		replaces := func(ours *state.Version) bool {
			return ours.Number == v.Number && ours.ID != v.ID || g.same(current, current.SchemaOf(ours), v.Schema)
		}
		if !v.Deleted && !slices.ContainsFunc(current.Versions(v.Subject, state.All), replaces) {
			lacking = append(lacking, keyOf(v))
		}
	}
	return lacking
}

// skipDependents adds the versions to skipped whose direct or indirect references the registry would resolve differently.
func (g *Guard) skipDependents(current *state.State, versions []*schemalog.Version, skipped map[versionKey]bool) {
	differs := func(r schema.Reference) bool {
		theirs := g.replay.log.Referenced(r)
		if r.Version == int(state.Latest) { // as a copy pins it
			r.Version = int(cmp.Or(theirs, &schemalog.Version{Number: 1}).Number)
		}
		ours := current.Referenced(state.Reference{Subject: r.Subject, Version: int32(r.Version)})
		target := current.Target(r.Subject)
		switch {
		case theirs == nil:
			return ours != nil || target != r.Subject && target != g.replay.log.Alias(r.Subject)
		case skipped[keyOf(theirs)]:
			return true
		case ours != nil:
			return ours.ID != theirs.ID
		}
		// A repeated copy adds no settings to a subject that it has copied before.
		lacksAlias := g.omitsAlias(current, r.Subject) || current.CheckSubject(r.Subject, state.All) == nil
		return theirs.Subject != r.Subject && theirs.Subject != target && lacksAlias
	}
	for grown := true; grown; {
		grown = false
		for _, v := range versions {
			if !skipped[keyOf(v)] && slices.ContainsFunc(v.References, differs) {
				skipped[keyOf(v)], grown = true, true
			}
		}
	}
}

// omitsAlias reports whether the topic has an alias that a copy would not set. The name may already be an alias, or the alias
// would hide local versions, or supply one for a missing reference.
func (g *Guard) omitsAlias(current *state.State, name string) bool {
	target := g.replay.log.Alias(name)
	if target == "" {
		return false
	}
	isLocal := func(v *state.Version) bool {
		theirs := g.replay.log.Referenced(schema.Reference{Subject: v.Subject, Version: int(v.Number)})
		return theirs == nil || theirs.Subject != v.Subject || theirs.ID != v.ID
	}
	fillsReference := func(v *state.Version) bool {
		return isLocal(v) && len(current.Referrers(&state.Version{Subject: name, Number: v.Number}, state.All)) > 0
	}
	return current.Target(name) != name || slices.ContainsFunc(current.Versions(name, state.All), isLocal) ||
		slices.ContainsFunc(current.Versions(target, state.All), fillsReference)
}

// describe returns the problems in some findings, or "".
func (g *Guard) describe(t *metadata.Topic, f *findings) string {
	var problems []string
	if f.trimmed {
		problems = append(problems, fmt.Sprintf("topic %s does not start at offset 0, so it may have lost schemas; "+
			`keep its registry running, and follow "Trimmed topic" in %s`, g.o.Topic, manualPage))
	}
	if f.misplaced {
		problems = append(problems, fmt.Sprintf("topic %s has writes of Redpanda's registry at other offsets than it expects, so a copy skips "+
			"them; copy from the original topic or the running registry, and then set registry.external.topic= on all brokers", g.o.Topic))
	}
	if len(f.shadowed) > 0 {
		problems = append(problems, fmt.Sprintf("the schema registry and a named context in topic %s have different schemas for %s; "+
			`follow "Named contexts" in %s`, g.o.Topic, describeIDs(slices.Collect(maps.Keys(f.shadowed))), manualPage))
	}
	if len(f.conflicts) > 0 {
		problems = append(problems, fmt.Sprintf("the schema registry and topic %s have different schemas for %s, so records may decode "+
			`with the wrong one; follow "Resolve conflicting IDs" in %s`, g.o.Topic, describeIDs(f.conflicts), manualPage))
	}
	if len(f.contested) > 0 {
		problems = append(problems, fmt.Sprintf("the schema registry and topic %s have different IDs for %s; "+
			`follow "Resolve conflicting versions" in %s`, g.o.Topic, describeVersions(f.contested), manualPage))
	}
	if len(f.duplicates) > 0 {
		problems = append(problems, fmt.Sprintf("the schema registry lacks %s, because topic %s has assigned one ID to different schemas; "+
			`follow "Duplicate IDs in the source" in %s`, describeVersions(f.duplicates), g.o.Topic, manualPage))
	}
	if len(f.stranded) > 0 {
		problems = append(problems, fmt.Sprintf("the schema registry cannot import %s of topic %s; "+
			"'chronik-server schema copy --from-topic %[2]s' lists the causes", describeIDs(f.stranded), g.o.Topic))
	}
	if len(f.missing) > 0 {
		problems = append(problems, fmt.Sprintf("the schema registry lacks %s of topic %s, whose subjects accept no new versions; %s",
			describeIDs(f.missing), g.o.Topic, f.remedy(t)))
	} else if len(f.late) > 0 {
		problems = append(problems, fmt.Sprintf("the schema registry lacks %s, which topic %s has gained since its copy; "+
			"such subjects accept no new versions; %s", describeVersions(f.late), g.o.Topic, f.remedy(t)))
	}
	return strings.Join(problems, "; ")
}

// remedy returns how to add the missing IDs. A trimmed topic may lack the schemas that they reference, so it is not the first choice.
// A recovery must come before any copy, because it keeps the destination's settings, which would be those of the migration.
func (f *findings) remedy(t *metadata.Topic) string {
	text := remedy(t)
	if f.trimmed {
		text = `copy them as in "Trimmed topic" in ` + manualPage
	}
	if f.replaced && !t.Mirroring() {
		return "if " + state.Topic + " has lost schemas, first recover them as in docs/operations/schema-recovery.md; otherwise, " + text
	}
	return text
}

func describeVersions(keys []versionKey) string {
	text := fmt.Sprintf("version %d of subject %q", keys[0].number, keys[0].subject)
	if len(keys) > 1 {
		text += fmt.Sprintf(" and %d more", len(keys)-1)
	}
	return text
}

func describeIDs(ids []int32) string {
	ids = slices.Compact(slices.Sorted(slices.Values(ids)))
	if len(ids) == 1 {
		return fmt.Sprintf("ID %d", ids[0])
	}
	return fmt.Sprintf("%d IDs from %d to %d", len(ids), ids[0], ids[len(ids)-1])
}
