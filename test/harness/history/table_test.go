package history

import (
	"testing"
	"time"
)

func TestTableCheck(t *testing.T) {
	at := func(second int64) time.Time { return time.Unix(second, 0) }
	writes := []tableWrite{
		{key: "a", value: "0", offset: 0, at: at(1)},
		{key: "b", value: "1", offset: 1, at: at(2)},
		{key: "a", offset: 2, at: at(3)},
		{key: "b", value: "3", offset: 4, at: at(4), retried: true}, // its first attempt is at offset 3
	}
	for name, tt := range map[string]struct {
		records  []tableWrite
		end, cut int64
		valid    bool
	}{
		"a prefix":                         {writes[:2], 2, 3, true},
		"compacted":                        {writes[1:2], 3, 4, true},
		"an unacknowledged attempt":        {writes[3:], 4, 4, true},
		"compacted past the point":         {writes[1:2], 2, 3, false},
		"a deleted key is back":            {writes[:2], 3, 4, false},
		"an acknowledged write is missing": {writes[:2], 2, 4, false},
	} {
		if err := (&table{writes: writes}).check(tt.records, tt.end, at(tt.cut)); (err == nil) != tt.valid {
			t.Errorf("%s: got %v", name, err)
		}
	}
}
