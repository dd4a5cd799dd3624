package schemacopy

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/client/subjects"
	"github.com/chronik-stream/chronik/internal/schema"
)

var errOldDestination = errors.New("a node of the destination runs release 0.4.0, which can change the GUIDs or the Protobuf " +
	"message indexes of these schemas permanently")

// checkRelease returns errOldDestination if the destination would accept an import from another product, but store it wrongly.
func (p *Plan) checkRelease(ctx context.Context, destination *subjects.Client) error {
	if p.from.retired != nil || p.to.retired == nil || !slices.ContainsFunc(p.Imports, p.needsCurrentRelease) {
		return nil
	}
	isOld, err := destination.IgnoresCopied(ctx)
	if err != nil {
		return fmt.Errorf("cannot identify the release of the registry at %s: %w", destination.Host(), err)
	}
	if isOld {
		return errOldDestination
	}
	return nil
}

func (p *Plan) needsCurrentRelease(v subjects.Entry) bool {
	if p.from.fromTopic && v.GUID == "" { // the destination must derive it from the text as it is sent
		return true
	}
	if schema.Type(v.Type) != schema.Protobuf {
		return false
	}
	parsed, err := p.from.parse(v)
	if err != nil { // release 0.4.0 rejects it
		return false
	}
	text, err := parsed.Protobuf().ImportedText(v.Text)
	return err != nil || text != parsed.Text() || parsed.Protobuf().HasPlaceholders()
}

// recheckRelease reports a failover to release 0.4.0 during the imports.
func (p *Plan) recheckRelease(ctx context.Context, destination *subjects.Client) error {
	err := p.checkRelease(ctx, destination)
	if errors.Is(err, errOldDestination) {
		p.Warnings = append(p.Warnings, fmt.Sprintf("after a failover during the copy, %v; upgrade all nodes, and copy to an empty registry", err))
		return nil
	}
	return err
}

// warnOfShiftedIndexes names the IDs that both registries have with the same Protobuf file, but with other message indexes, as
// after a copy to release 0.4.0. They are no conflicts, because most files have only records of top-level messages.
func (s *snapshot) warnOfShiftedIndexes(to *snapshot) {
	unchecked, shifted := map[int]subjects.Entry{}, map[int]bool{}
	for _, v := range to.versions {
		unchecked[v.ID] = v
	}
	for _, v := range s.versions {
		existing, found := unchecked[v.ID]
		delete(unchecked, v.ID)
		mayShift := schema.Type(v.Type) == schema.Protobuf && (strings.Contains(v.Text, "map") || strings.Contains(v.Text, "group"))
		if !found || !mayShift || v.Text == existing.Text || !sameContent(s, v, to, existing) {
			continue
		}
		source, errSource := s.parse(v)
		destination, errDestination := to.parse(existing)
		if errSource == nil && errDestination == nil && source.Protobuf().ShiftsForJava(v.Text, destination.Protobuf(), existing.Text) {
			shifted[v.ID] = true
		}
	}
	if len(shifted) > 0 { // the operator must handle each one, so the list is complete
		s.warnf("the schema IDs %v have other indexes for nested messages in the destination, so Java consumers there can read a record "+
			`of such a message as another type; see "Replace an ambiguous version" in docs/applications/protobuf.md`, slices.Sorted(maps.Keys(shifted)))
	}
}
