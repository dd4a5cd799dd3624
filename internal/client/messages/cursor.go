package messages

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/client"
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

func parseCursor(cursor string) (map[int32]Range, error) {
	rest := map[int32]Range{}
	for part := range strings.SplitSeq(cursor, "_") {
		var r Range
		if _, err := fmt.Sscanf(part, cursorFormat, &r.Partition, &r.Start, &r.End); err != nil || r.Start < 0 || FormatCursor([]Range{r}) != part {
			return nil, client.Invalidf("invalid cursor %.40q; copy it completely, or start again without it", part)
		}
		rest[r.Partition] = r
	}
	return rest, nil
}

// CheckCursor fails if a cursor has offsets that the topic has not reached, which Resume would omit. The ranges are
// the whole of the given partitions, or of all if none is given.
func CheckCursor(whole []Range, partitions []int32, cursor string) error {
	rest, err := parseCursor(cursor)
	if err != nil {
		return err
	}
	for _, w := range whole {
		if rest[w.Partition].End <= w.End {
			delete(rest, w.Partition)
		}
	}
	for _, p := range slices.Sorted(maps.Keys(rest)) {
		if len(partitions) == 0 || slices.Contains(partitions, p) {
			return client.Invalidf("the cursor includes offset %d of partition %d, which does not exist; check the topic's name, "+
				"and start again without the cursor if the topic was truncated or created again", rest[p].End-1, p)
		}
	}
	return nil
}

// Resume returns the ranges of a cursor, as far as they are available.
func Resume(available []Range, cursor string) (ranges []Range, _ error) {
	rest, err := parseCursor(cursor)
	if err != nil {
		return nil, err
	}
	for _, a := range available {
		r := rest[a.Partition]
		if r.End = min(r.End, a.End); r.Start < r.End {
			ranges = append(ranges, r)
		}
	}
	return ranges, nil
}
