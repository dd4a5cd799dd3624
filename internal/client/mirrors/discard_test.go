package mirrors

import "testing"

func TestDiscardCounts(t *testing.T) {
	const point, stable = 10, 5
	for name, want := range map[string]Discard{
		"a tail":                   {Cut: 10, End: 13, Offsets: 3},
		"deleted there":            {Start: 1, SourceStart: 4, Cut: 10, End: 10, Deleted: 3},
		"deleted there, beyond":    {Start: 1, SourceStart: 12, Cut: 10, End: 11, Offsets: 1, Deleted: 9, Expired: true},
		"deleted here":             {Start: 4, SourceStart: 1, Cut: 10, End: 10, Missing: 3},
		"deleted here, beyond":     {Start: 12, SourceStart: 1, Cut: 10, End: 15, Offsets: 3, Returning: 9, Gone: 2},
		"compacted":                {Start: 4, SourceStart: 1, Cut: 10, End: 10, Recopied: true, Returning: 3},
		"tiered":                   {Start: 4, SourceStart: 1, Cut: 10, End: 10, Replaced: 10, Missing: 3},
		"tiered, in a transaction": {Start: 5, SourceStart: 1, Cut: 10, End: 10, Replaced: 10, Returning: 4},
		"in a transaction":         {Start: 5, SourceStart: 1, Cut: 10, End: 10, Missing: 4},
		"lost here":                {Cut: 6, End: 8, Offsets: 2, Returning: 4},
	} {
		got := Discard{Start: want.Start, SourceStart: want.SourceStart, Cut: want.Cut, End: want.End, Recopied: want.Recopied, Replaced: want.Replaced}
		got.count(point, stable)
		if got != want {
			t.Errorf("%s: got %+v, want %+v", name, got, want)
		}
	}
}
