package cutover

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/record"
)

// logOf has a record at each offset whose entry, "key=value", is not empty. Its batch is a stand-in.
func logOf(entries ...string) *log {
	l := &log{end: int64(len(entries))}
	for offset, entry := range entries {
		if key, value, ok := strings.Cut(entry, "="); ok {
			b := record.NewMarker(int64(value[0]), 0, record.Marker{}, 0)
			b.SetBaseOffset(int64(offset))
			l.batches = append(l.batches, b)
			l.records = append(l.records, &kgo.Record{Offset: int64(offset), Key: []byte(key), Value: []byte(value)})
		}
	}
	return l
}

func TestChecksFindViolations(t *testing.T) {
	p, c := partition{plain, 0}, partition{compacted, 0}
	source := logOf("a=1", "b=2", "a=3")
	for name, test := range map[string]struct {
		err  error
		want string
	}{
		"prefix":          {checkPrefix(p, source, logOf("a=1", "b=2"), 2), ""},
		"other batch":     {checkPrefix(p, source, logOf("a=1", "b=4"), 2), "the source has offsets 1"},
		"missing batch":   {checkPrefix(p, source, logOf("a=1", ""), 2), "2 batches"},
		"cleaned":         {checkPrefix(c, source, logOf("", "b=2", "a=3"), 3), ""},
		"missing key":     {checkPrefix(c, source, logOf("a=1", "", "a=3"), 3), "only the source"},
		"other value":     {checkPrefix(c, source, logOf("a=4"), 1), "offset 0 has"},
		"superseded":      {checkWrites(c, logOf("", "a=3"), []write{{partition: c, key: "a", value: "1"}}), ""},
		"lost":            {checkWrites(p, logOf("", "a=3"), []write{{partition: p, key: "a", value: "1"}}), "is lost"},
		"replaced":        {checkWrites(p, source, []write{{partition: p, key: "a", value: "4"}}), "was acknowledged there"},
		"aborted":         {checkWrites(p, source, []write{{partition: p, key: "a", value: "1", outcome: aborted}}), "is visible"},
		"repeated":        {checkWrites(p, logOf("a=1", "a=1"), nil), "is repeated"},
		"same live keys":  {checkSameLiveRecords(c, source, logOf("", "b=2", "a=3")), ""},
		"other live keys": {checkSameLiveRecords(c, source, logOf("a=1", "b=2")), "only the source has map[a:3]"},
	} {
		if (test.err == nil) != (test.want == "") || test.err != nil && !strings.Contains(test.err.Error(), test.want) {
			t.Errorf("%s: got %v, want %q", name, test.err, test.want)
		}
	}
}
