package verify

import (
	"context"
	"fmt"
	"math"

	"github.com/chronik-stream/chronik/internal/client/mirrors"
	"github.com/chronik-stream/chronik/internal/client/mirrors/live"
)

// compareLive returns the first difference between the live records of a compacted partition, or "". It reads both
// sides once for every limit keys.
func (p pair) compareLive(ctx context.Context, limit int) (message string, _ error) {
	// Records of an open transaction have replaced nothing yet.
	for _, read := range []mirrors.Reader{p.copied, p.source} {
		resp, err := read(ctx, p.from, true)
		if err != nil {
			return "", err
		}
		p.to = min(p.to, resp.GetLastStable())
	}
	first := int64(math.MaxInt64)
	keepFirst := func(source, copied live.Version) {
		at := max(source.Offset, copied.Offset)
		if at >= first {
			return
		}
		first = at
		switch {
		case source.Exists() && copied.Exists() && source.Offset == copied.Offset:
			message = fmt.Sprintf("the live record at offset %d differs", at)
		case source.Exists() && at == source.Offset:
			message = fmt.Sprintf("the record at offset %d is live at the source, but not here", at)
		default:
			message = fmt.Sprintf("the record at offset %d is live here, but not at the source", at)
		}
	}
	err := live.Compare(ctx, live.Committed(p.source, p.from, p.to), live.Committed(p.copied, p.from, p.to), p.to, limit, keepFirst)
	return message, err
}
