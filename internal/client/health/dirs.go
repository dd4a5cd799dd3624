package health

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/wire"
)

// Dir is a data directory of a node, without its partitions.
type Dir struct {
	Path           string
	Offline        bool
	Cordoned       bool
	Slow           bool
	Capacity, Free int64 // of its volume; not positive if unknown
}

// Dirs returns the data directories of a broker.
func Dirs(ctx context.Context, broker kmsg.Requestor) (dirs []Dir, _ error) {
	req := kmsg.NewPtrDescribeLogDirsRequest()
	req.Topics = []kmsg.DescribeLogDirsRequestTopic{} // nil would list every partition
	req.UnknownTags.Set(wire.TagSlow, []byte{})
	resp, err := req.RequestWith(ctx, broker)
	if err != nil {
		return nil, err
	}
	for _, d := range resp.Dirs {
		_, slow := wire.Tag(&d.UnknownTags, wire.TagSlow)
		dirs = append(dirs, Dir{Path: d.Dir, Offline: d.ErrorCode != 0, Cordoned: d.IsCordoned, Slow: slow, Capacity: d.TotalBytes, Free: d.UsableBytes})
	}
	return dirs, nil
}
