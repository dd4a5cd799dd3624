package schemacopy

import (
	"context"
	"errors"
	"fmt"
	"slices"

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
