package schemacopy

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/subjects"
	"github.com/chronik-stream/chronik/internal/schema"
	"github.com/chronik-stream/chronik/internal/schema/protobuf"
)

// What a Protobuf schema can lose in another registry.
const (
	lacksSyntax     = "are copied as Java clients receive them, without an edition, complex groups or options with an Any value"
	losesMaps       = "get repeated messages in place of maps, which keeps their message indexes, but is incompatible with their producers' files"
	shiftsIndexes   = "can get other indexes for nested messages, so Go consumers can read a record of such a message as another type"
	hasPlaceholders = "have placeholder messages, so the destination can reject their producers' files as incompatible"
	missesLookups   = "can be spelled differently by their producers, which then get a new ID, or fail with auto.register.schemas=false"
)

// leavesChronik reports whether a copy leads from Chronik to another product.
func leavesChronik(from, to *snapshot) bool { return from.retired != nil && to.retired == nil }

// adaptProtobuf gives the imports texts that Confluent's registry accepts, and whose meaning survives its printer.
func (p *Plan) adaptProtobuf() {
	stored := map[int]string{}
	for _, v := range p.to.versions {
		stored[v.ID] = v.Text
	}
	affected := map[string][]string{} // IDs by warning
	for i, v := range p.Imports {
		if schema.Type(v.Type) != schema.Protobuf {
			continue
		}
		if text, found := stored[v.ID]; found { // an ID keeps its text
			p.Imports[i].Text = text
			continue
		}
		parsed, err := p.from.parse(v)
		if err != nil { // newPlan has warned
			continue
		}
		original := parsed.Protobuf()
		accepted := original.ForJava()
		sent := accepted.ForReprint()
		if sent != original {
			p.Imports[i].Text = protobuf.Served(sent.Text())
		}
		stored[v.ID] = p.Imports[i].Text
		for warning, applies := range map[string]bool{
			lacksSyntax: accepted != original, losesMaps: sent != accepted, shiftsIndexes: sent.ShiftsInReprint(), hasPlaceholders: sent.HasPlaceholders(),
			missesLookups: true, // the source has not stored the spelling
		} {
			if applies {
				affected[warning] = append(affected[warning], strconv.Itoa(v.ID))
			}
		}
	}
	for _, warning := range slices.Sorted(maps.Keys(affected)) {
		p.Warnings = append(p.Warnings, fmt.Sprintf(`the schema IDs %s %s; see "Move to Confluent's registry" in docs/applications/protobuf.md`,
			client.Some(affected[warning]), warning))
	}
}

var errDroppedRules = errors.New("the destination has not stored them, as in Confluent's community edition, so its clients do not run them; " +
	"if you need the rules, copy to an empty registry that supports them")

// omitDroppedRules removes the rules of the IDs that another product has stored without them, and returns that omission. As
// conflicts, these IDs would stop each later copy.
func (s *snapshot) omitDroppedRules(to *snapshot) []error {
	if to.retired != nil {
		return nil
	}
	ruleless, dropped := map[int]subjects.Entry{}, map[int]bool{}
	for _, v := range to.versions {
		if sameJSON(v.RuleSet, nil) {
			ruleless[v.ID] = v
		}
	}
	for _, v := range s.ordered() {
		existing, found := ruleless[v.ID]
		hasRules := !sameJSON(v.RuleSet, nil)
		v.RuleSet = nil
		if found && hasRules && sameContent(s, v, to, existing) {
			s.replace(v)
			dropped[v.ID] = true
		}
	}
	if len(dropped) == 0 {
		return nil
	}
	return []error{fmt.Errorf("the rules of the schema IDs %s: %w; producers of the same schemas without rules can now get these IDs",
		someIDs(dropped), errDroppedRules)}
}

var errDroppedSetting = errors.New("the destination has accepted it, but has not stored it; if its release does not have that setting, " +
	"remove it in the source once no producer uses that registry, and repeat the copy")

// omitDroppedSettings removes the settings from the plan that the destination has accepted, but has not stored.
func (p *Plan) omitDroppedSettings(to *snapshot) {
	for _, s := range p.Settings {
		for _, setting := range slices.Sorted(maps.Keys(s.Config)) {
			if p.from.subjects[s.Subject].config[setting] == nil || to.subjects[s.Subject].config[setting] != nil {
				continue
			}
			switch {
			case sameValue(s.Config[setting], nil):
			case strings.HasSuffix(setting, "RuleSet"):
				p.Omitted = append(p.Omitted, fmt.Errorf("the rules in %s of %s: %w", setting, describe(s.Subject), errDroppedRules))
			default:
				p.Omitted = append(p.Omitted, fmt.Errorf("the setting %s of %s: %w", setting, describe(s.Subject), errDroppedSetting))
			}
			p.dropSetting(s.Subject, setting)
		}
	}
}
