package schemacopy

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/client/subjects"
)

// BuiltIn is the content of the topic of a Chronik registry.
type BuiltIn struct {
	ClusterID string
	// Subjects includes Global, and the names that have only settings.
	Subjects map[string]BuiltInSubject
	// MaxID is the highest ID that the registry may have assigned. IDFloor is the ID above which it assigns its next one.
	MaxID, IDFloor int
	// Retired has the permanently deleted schemas by ID.
	Retired map[int]RetiredSchema
	// Lost describes the versions whose schemas the topic has lost.
	Lost []error
	// Warnings describe other effects of a loss.
	Warnings []string
}

// RetiredSchema is what remains of a permanently deleted schema.
type RetiredSchema struct {
	GUID   string
	Record json.RawMessage
}

// BuiltInSubject is what a name has itself, without inherited settings.
type BuiltInSubject struct {
	Versions []subjects.Entry // oldest first
	Config   subjects.Config
	Mode     string
}

// PrepareFromBuiltIn is PrepareFromLog for the topic of a Chronik registry.
func PrepareFromBuiltIn(ctx context.Context, source *BuiltIn, destination *subjects.Client) (*Plan, error) {
	global, err := destination.OwnConfig(ctx, subjects.Global)
	if err != nil {
		return nil, fmt.Errorf("cannot read the registry at %s: %w", destination.Host(), err)
	}
	from := newSnapshot()
	from.fromTopic, from.builtIn, from.yieldsLevel = true, source, global[levelSetting] != nil
	from.warnings = slices.Clone(source.Warnings)
	if mode := source.Subjects[subjects.Global].Mode; strings.HasPrefix(mode, subjects.ReadOnly) {
		from.warnf("not copying the global mode %s; if you need it, set it with 'schema config' after the last copy", mode)
	}
	from.maxID, from.idFloor, from.omitted = source.MaxID, source.IDFloor, source.Lost
	guids := map[int]string{}
	from.retiredRecords = map[int]json.RawMessage{}
	for id, retired := range source.Retired {
		guids[id], from.retiredRecords[id] = retired.GUID, retired.Record
	}
	from.setRetired(guids)
	from.journal = journalOf(source.Subjects[journalName].Config)
	for _, name := range slices.Sorted(maps.Keys(source.Subjects)) {
		if one := source.Subjects[name]; name != journalName {
			from.put(subject{name: name, config: one.Config, mode: one.Mode, versions: one.Versions})
		}
	}
	p, err := prepare(ctx, from, func(int) bool { return false }, destination)
	if err != nil {
		return nil, err
	}
	p.warnOfOwnSource(ctx, destination, "-b", func(context.Context) (string, error) { return source.ClusterID, nil })
	return p, nil
}

// warnOfOwnSource reports a copy that may have read the destination itself, because its success suggests that a recovery is
// complete. It is no error, because a node from an offline backup has the same cluster ID. flag selects the source.
func (p *Plan) warnOfOwnSource(ctx context.Context, destination *subjects.Client, flag string, sourceID func(context.Context) (string, error)) {
	if len(p.Imports) > 0 || p.from.retired == nil || p.to.retired == nil {
		return
	}
	from, errFrom := sourceID(ctx)
	to, errTo := destination.ClusterID(ctx)
	if err := cmp.Or(errFrom, errTo); err != nil {
		p.Warnings = append(p.Warnings, fmt.Sprintf("cannot check that the source is not the destination itself: %v", err))
	} else if from == to {
		p.Warnings = append(p.Warnings, "the source and the destination have the same cluster ID, so this may be a copy of the registry "+
			"to itself; check "+flag+" and --to before you remove the source")
	}
}

// planRetired selects the permanently deleted IDs that the destination does not know. Without them, a later copy from a backup
// or from _schemas would revive their schemas. byID holds the destination's versions.
func (p *Plan) planRetired(byID map[int]subjects.Entry) {
	if p.to.retired == nil || p.to.isReadOnly() && !p.from.fromTopic { // a frozen copy is up to date if it has all versions
		return
	}
	for _, id := range slices.Sorted(maps.Keys(p.from.retired)) {
		if p.to.retired[id] == "" && byID[id].ID == 0 && p.from.retiredRecords[id] != nil {
			p.RetiredIDs = append(p.RetiredIDs, id)
		}
	}
}

// warnOfServedRetired reports the permanently deleted IDs that a Chronik destination serves. Other registries derive their GUIDs.
func (p *Plan) warnOfServedRetired(byID map[int]subjects.Entry) {
	kept, reused := map[int]bool{}, map[int]bool{}
	for id, guid := range p.from.retired {
		switch existing, served := byID[id]; {
		case !served || p.to.retired == nil:
		case p.differentGUIDs(subjects.Entry{Version: subjects.Version{GUID: guid}}, existing):
			reused[id] = true
		default:
			kept[id] = true
		}
	}
	if len(kept) > 0 {
		p.Warnings = append(p.Warnings, fmt.Sprintf("not repeating the permanent deletion of the schema IDs %s; if it still applies, "+
			"delete their versions in the destination, which GET /schemas/ids/ID/versions?deleted=true lists", someIDs(kept)))
	}
	if len(reused) > 0 {
		p.Warnings = append(p.Warnings, fmt.Sprintf("the source has permanently deleted the schema IDs %s, which have other schemas in "+
			"the destination; the source's records with such an ID decode with the wrong schema there", someIDs(reused)))
	}
}

// writeRetired must follow the imports, because a permanently deleted schema can keep a version from getting the same GUID.
func (p *Plan) writeRetired(ctx context.Context, destination *subjects.Client) error {
	for i, id := range p.RetiredIDs {
		err := destination.ImportRetired(ctx, id, p.from.retiredRecords[id])
		if isRejection(err) || subjects.Status(err) == http.StatusMethodNotAllowed { // as by a standby, or by release 0.4.0
			p.Warnings = append(p.Warnings, fmt.Sprintf("not copying the permanently deleted IDs from %d on, "+
				"so a copy from an older source can revive their schemas: %v", id, err))
			p.RetiredIDs = p.RetiredIDs[:i]
			return nil
		}
		if err != nil {
			return fmt.Errorf("cannot copy the permanently deleted ID %d: %w", id, err)
		}
	}
	return nil
}
