package history

import (
	"testing"
	"time"
)

func TestRegistryCheckerFindsEachAnomaly(t *testing.T) {
	long, text, next := testSchema{1, "f1", "long"}, testSchema{2, "f1", "string"}, testSchema{3, "f2", "string"}
	kept := &registration{}
	deleted := &registration{softDeleting: time.Unix(10, 0), hardDeleting: time.Unix(20, 0), hardDeleted: time.Unix(30, 0)}
	read := func(of *registration, second int64, bySubject, found bool) registryHistory {
		r := schemaRead{of: of, bySubject: bySubject, found: found, requested: time.Unix(second, 0), received: time.Unix(second+2, 0)}
		return registryHistory{reads: []schemaRead{r}}
	}
	for name, tc := range map[string]struct {
		history registryHistory
		want    anomaly
	}{
		"found":                             {history: read(kept, 5, false, true)},
		"soft-deleted during the lookup":    {history: read(deleted, 9, true, false)},
		"deleted during the read":           {history: read(deleted, 19, false, false)},
		"found during the deletion":         {history: read(deleted, 29, false, true)},
		"one meaning for each ID":           {history: registryHistory{meanings: []meaning{{1, long}, {2, text}, {1, long}}}},
		"a conflict with an older version":  {history: registryHistory{versions: []testSchema{long, next, text}}},
		"never deleted and not found":       {read(kept, 5, false, false), missingSchema},
		"not found before the deletion":     {read(deleted, 5, true, false), missingSchema},
		"soft-deleted and not found by ID":  {read(deleted, 15, false, false), missingSchema},
		"found after the deletion":          {read(deleted, 31, false, true), returnedSchema},
		"a reused ID":                       {registryHistory{meanings: []meaning{{1, long}, {1, next}}}, ambiguousID},
		"both concurrent registrations won": {registryHistory{versions: []testSchema{next, long, text}}, incompatible},
	} {
		var got anomaly
		for _, f := range tc.history.check() {
			got += f.anomaly
		}
		if got != tc.want {
			t.Errorf("%s: found %q, want %q", name, got, tc.want)
		}
	}
}
