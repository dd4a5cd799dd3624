package follower

import (
	"context"
	"errors"
	"fmt"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/registry/state"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	mirrorv1 "github.com/chronik-stream/chronik/proto/mirror/v1"
)

// maxPreviewBytes is a quarter of the largest message between nodes, and suffices for about 20,000 changes.
const maxPreviewBytes = 4 << 20

// Preview returns the versions that leave their subjects or return to them, and the settings that are replaced, if some
// topics become copies again. It changes nothing, and succeeds only on the registry's leader.
func (f *Follower) Preview(ctx context.Context, req *mirrorv1.PreviewSchemasRequest) (*mirrorv1.PreviewSchemasResponse, error) {
	img := f.image.Load()
	if requireLevels(img) != nil {
		return &mirrorv1.PreviewSchemasResponse{}, nil
	}
	local, err := f.o.Store.Read(ctx)
	if err != nil {
		return nil, fmt.Errorf("cannot read this cluster's registry: %w", err)
	}
	source, err := f.readSource(ctx, &clusterv1.Mirror{Name: req.GetMirror(), SourceClusterId: req.GetSourceClusterId()}, local)
	if err != nil {
		return nil, err
	}
	var changes []string
	for more := source != nil; more; {
		merge, err := local.Merge(source, relationAfterReversal(img, req.GetSourceClusterId(), req.GetTopics()...))
		if err != nil {
			return nil, err
		}
		local, err = local.Apply(merge.Records...)
		if err != nil {
			return nil, err
		}
		changes, more = append(changes, merge.Changes...), merge.More
	}
	return &mirrorv1.PreviewSchemasResponse{Changes: previewLines(changes)}, nil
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
func (f *Follower) readSource(ctx context.Context, m *clusterv1.Mirror, local *state.State) (*state.State, error) {
	w, reader := newWorker(f, m, nil), f.o.Open(m)
	defer reader.Close()
	for {
		chunk, err := reader.Read(ctx)
		switch {
		case err != nil:
			return nil, err
		case chunk.Topic == "" && chunk.Skipped != "":
			return nil, errors.New(chunk.Skipped)
		case chunk.Topic == "":
			return nil, w.checkUnread(chunk, local)
		}
		if err := w.apply(chunk); err != nil {
			return nil, err
		}
		if chunk.Last {
			source, _, err := w.result(local)
			return source, err
		}
	}
}
