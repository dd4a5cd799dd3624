package messages

import (
	"encoding/binary"
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/record"
)

func TestACorruptBaseOffsetIsAnError(t *testing.T) {
	reader, _ := topicWith(t, []*kgo.Record{{}, {}, {}, {}})
	for name, c := range map[string]struct {
		offsets       []uint64
		highWatermark int64
		corrupt       bool
	}{
		"consecutive":             {[]uint64{0, 1, 2, 3}, 4, false},
		"compacted":               {[]uint64{0, 3}, 4, false},
		"outdated high watermark": {[]uint64{0, 1, 2, 3}, 2, false},
		"raised":                  {[]uint64{0, 3, 2, 3}, 4, true},
		"lowered":                 {[]uint64{0, 1, 0, 3}, 4, true},
		"beyond the end":          {[]uint64{0, 1, 2, 7}, 4, true},
	} {
		resp := &kmsg.FetchResponseTopicPartition{HighWatermark: c.highWatermark}
		for _, offset := range c.offsets {
			builder := record.NewBuilder()
			builder.Add(0, nil, nil)
			b := must(builder.Build())
			binary.BigEndian.PutUint64(b, offset)
			resp.RecordBatches = append(resp.RecordBatches, b...)
		}
		if err := reader.checkOffsets(t.Context(), 0, 0, resp); errors.Is(err, kerr.CorruptMessage) != c.corrupt || err != nil && !c.corrupt {
			t.Errorf("%s: got the error %v, want a corrupt batch: %t", name, err, c.corrupt)
		}
	}
}
