package follower

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/registry/state"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	mirrorv1 "github.com/chronik-stream/chronik/proto/mirror/v1"
)

// maxPreviewBytes is a quarter of the largest message between nodes, and suffices for about 20,000 changes.
const maxPreviewBytes = 4 << 20

// Preview returns the conflicts, the versions that leave their subjects or return to them, and the settings that are
// replaced, if some topics become copies again. It changes nothing, and succeeds only on the registry's leader.
func (f *Follower) Preview(ctx context.Context, req *mirrorv1.PreviewSchemasRequest) (*mirrorv1.PreviewSchemasResponse, error) {
	img := f.image.Load()
	if requireLevels(img) != nil {
		return &mirrorv1.PreviewSchemasResponse{}, nil
	}
	local, err := f.o.Store.Read(ctx)
	if err != nil {
		return nil, fmt.Errorf("cannot read this cluster's registry: %w", err)
	}
	source, omitted, err := f.readSource(ctx, &clusterv1.Mirror{Name: req.GetMirror(), SourceClusterId: req.GetSourceClusterId()}, local)
	if err != nil {
		return nil, err
	}
	if source == nil {
		return &mirrorv1.PreviewSchemasResponse{}, nil
	}
	img = img.WithoutCutovers(req.GetSourceClusterId(), req.GetSuperseded())
	relationAfter := relationAfterReversal
	if req.GetResync() {
		relationAfter = relationAfterResync
	}
	options := relationAfter(img, req.GetSourceClusterId(), req.GetTopics()...)
	options.Objection, err = f.objections(ctx, local, req.GetSourceClusterId())
	if err != nil {
		return nil, err
	}
	changes, conflicts, err := simulate(local, source, options)
	if err != nil {
		return nil, err
	}
	lines := slices.Concat(conflictLines(slices.Concat(conflicts, omitted.Conflicts)), changes)
	if !req.GetResync() && f.usesOtherRegistry(img, local) {
		lines = slices.Insert(lines, 0, fmt.Sprintf("this cluster's built-in registry is empty; a registry that uses %s does not get the other "+
			"cluster's new schemas, so first follow docs/operations/external-registry-failover.md", f.o.ExternalTopic))
	}
	return &mirrorv1.PreviewSchemasResponse{Changes: previewLines(lines)}, nil
}

// usesOtherRegistry reports whether the applications of this cluster seem to have all of their schemas in the external topic.
func (f *Follower) usesOtherRegistry(img *metadata.Image, local *state.State) bool {
	t := img.TopicByName(f.o.ExternalTopic)
	return t != nil && !t.Mirroring() && !local.HasVersions()
}

// simulate merges in memory until nothing changes, as a worker does. Only the last merge has the lasting conflicts.
func simulate(local, source *state.State, o state.MergeOptions) (changes, conflicts []string, _ error) {
	for complete := false; ; {
		merge, err := local.Merge(source, o)
		if err != nil {
			return nil, nil, err
		}
		if !complete { // later merges would repeat the versions and subjects that stay
			changes, complete = append(changes, merge.Changes...), !merge.More
		}
		if len(merge.Records) == 0 {
			return changes, merge.Conflicts, nil
		}
		local, err = local.Apply(merge.Records...)
		if err != nil {
			return nil, nil, err
		}
	}
}

func conflictLines(conflicts []string) (lines []string) {
	if len(conflicts) == 0 {
		return nil
	}
	for _, text := range findings(conflicts) {
		lines = append(lines, "conflict: "+string(text))
	}
	return append(lines, `a promotion waits until you follow "Resolve conflicts" in docs/operations/mirrored-schemas.md; `+
		"that can delete the schemas of saved records, so decode those records first")
}

// previewLines omits changes only if they do not fit into a response, because the operator accepts all of them.
func previewLines(changes []string) (lines [][]byte) {
	size := 0
	for i, text := range changes {
		text = metadata.Clip(text)
		size += len(text)
		if size > maxPreviewBytes {
			return append(lines, fmt.Appendf(nil, "%d more are not shown; name fewer topics to see the changes of their subjects", len(changes)-i))
		}
		lines = append(lines, []byte(text))
	}
	return lines
}

// readSource returns the current state of a source's registry, or nil if the source has none.
func (f *Follower) readSource(ctx context.Context, m *clusterv1.Mirror, local *state.State) (_ *state.State, omitted state.Omissions, _ error) {
	w, reader := newWorker(f, m, nil), f.o.Open(m)
	defer reader.Close()
	for {
		chunk, err := reader.Read(ctx)
		switch {
		case err != nil:
			return nil, omitted, err
		case chunk.Topic == "" && chunk.Skipped != "":
			return nil, omitted, errors.New(chunk.Skipped)
		case chunk.Topic == "":
			return nil, omitted, w.checkUnread(chunk, local)
		}
		if err := w.apply(chunk); err != nil {
			return nil, omitted, err
		}
		if chunk.Last {
			return w.result(local)
		}
	}
}
