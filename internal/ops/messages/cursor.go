package messages

import (
	"fmt"
	"strings"

	"github.com/chronik-stream/chronik/internal/ops"
)

// cursorFormat is the partition, start and end of one range.
const cursorFormat = "%d.%d.%d"

// FormatCursor returns the text with which a search or a replay continues in the given ranges.
func FormatCursor(ranges []Range) string {
	parts := make([]string, len(ranges))
	for i, r := range ranges {
		parts[i] = fmt.Sprintf(cursorFormat, r.Partition, r.Start, r.End)
	}
	return strings.Join(parts, "_")
}

// Resume returns the ranges of a cursor, as far as they are available.
func Resume(available []Range, cursor string) (ranges []Range, _ error) {
	rest := map[int32]Range{}
	for part := range strings.SplitSeq(cursor, "_") {
		var r Range
		if _, err := fmt.Sscanf(part, cursorFormat, &r.Partition, &r.Start, &r.End); err != nil || r.Start < 0 || FormatCursor([]Range{r}) != part {
			return nil, ops.Invalidf("invalid cursor %.40q; copy it completely, or start again without it", part)
		}
		rest[r.Partition] = r
	}
	for _, a := range available {
		r := rest[a.Partition]
		if r.End = min(r.End, a.End); r.Start < r.End {
			ranges = append(ranges, r)
		}
	}
	return ranges, nil
}
