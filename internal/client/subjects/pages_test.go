package subjects

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
)

// paged serves two items of a list in each response. Without offsets, it serves all of them.
func paged(offsets bool, items func(*http.Request) []any) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		all := items(r)
		if all == nil {
			w.WriteHeader(http.StatusNotFound)
			return
		}
		if offsets {
			offset, _ := strconv.Atoi(r.URL.Query().Get("offset")) // the first request has none
			all = all[min(offset, len(all)):min(offset+2, len(all))]
		}
		_ = json.NewEncoder(w).Encode(all)
	}
}

func TestListsContinueBeyondTheRegistrysLimit(t *testing.T) {
	items := func(r *http.Request) (all []any) {
		for n := 1; n <= 5; n++ {
			switch query := r.URL.Query(); {
			case r.URL.Path == "/subjects":
				all = append(all, fmt.Sprint("s", n))
			case r.URL.Path == "/subjects/s/versions":
				all = append(all, n)
			case r.URL.Path != "/schemas" || n == 5 && query.Get("deleted") != "true":
			case query.Has("aliases"):
				all = append(all, map[string]any{"subject": fmt.Sprint("s", n), "aliases": []string{fmt.Sprint("a", n)}})
			default:
				all = append(all, Version{Subject: "s", Number: n})
			}
		}
		return all
	}
	for _, offsets := range []bool{true, false} {
		c := newClient(t, startNode(t, paged(offsets, items)).url)
		names, err := c.Names(t.Context())
		if got := strings.Join(names, " "); err != nil || got != "a1 a2 a3 a4 a5 s1 s2 s3 s4 s5" {
			t.Errorf("offsets %t: names %s, %v", offsets, got, err)
		}
		numbers, err := c.Versions(t.Context(), "s", true)
		if err != nil || !slices.Equal(numbers, []int{1, 2, 3, 4, 5}) {
			t.Errorf("offsets %t: versions %v, %v", offsets, numbers, err)
		}
		hidden, err := c.HiddenVersions(t.Context(), "s")
		if err != nil || len(hidden) != 5 || hidden[3].Deleted || !hidden[4].Deleted {
			t.Errorf("offsets %t: hidden versions %+v, %v", offsets, hidden, err)
		}
	}
}

func TestADeletionBetweenPagesSkipsNoItem(t *testing.T) {
	for total := 3; total <= 6; total++ {
		for deleted := 1; deleted <= 2; deleted++ {
			var requests atomic.Int32
			c := newClient(t, startNode(t, paged(true, func(*http.Request) (all []any) {
				for n := 1; n <= total; n++ {
					all = append(all, n)
				}
				if requests.Add(1) > 1 {
					return all[deleted:]
				}
				return all
			})).url)
			numbers, err := c.Versions(t.Context(), "s", false)
			if err != nil || len(numbers) != total {
				t.Errorf("after the deletion of %d of %d versions: %v, %v", deleted, total, numbers, err)
			}
		}
	}
}

func TestAVersionThatIsRegisteredMeanwhileIsNotDeleted(t *testing.T) {
	var versions atomic.Int32
	c := newClient(t, startNode(t, func(w http.ResponseWriter, r *http.Request) {
		switch {
		case !strings.HasSuffix(r.URL.Path, "/versions"):
			fmt.Fprint(w, `{"id":1}`)
		case r.URL.Query().Has("offset"):
			fmt.Fprint(w, "[1]")
		default:
			_ = json.NewEncoder(w).Encode([]int{1, 2}[:versions.Add(1)])
		}
	}).url)
	history, err := c.History(t.Context(), "s", true)
	if err != nil || len(history) == 0 || slices.ContainsFunc(history, func(e Entry) bool { return e.Deleted }) {
		t.Errorf("history %+v, %v", history, err)
	}
}

func TestAListThatExceedsAResponseIsReadInSmallerPages(t *testing.T) {
	serve := paged(true, func(*http.Request) (all []any) {
		for n := 1; n <= 5; n++ {
			all = append(all, Version{Subject: "s", Number: n})
		}
		return all
	})
	for fitting, want := range map[int]int{500: 5, 2: 5, 1: 0} {
		c := newClient(t, startNode(t, func(w http.ResponseWriter, r *http.Request) {
			limit, err := strconv.Atoi(r.URL.Query().Get("limit"))
			if err != nil || limit > fitting {
				http.Error(w, `{"error_code":42209,"message":"too large"}`, http.StatusUnprocessableEntity)
				return
			}
			serve(w, r)
		}).url)
		hidden, err := c.HiddenVersions(t.Context(), "s")
		if len(hidden) != want || (err != nil) != (want == 0) {
			t.Errorf("if %d items fit: %d versions, want %d; error %v", fitting, len(hidden), want, err)
		}
	}
}

func TestRetiredIDsThatExceedAResponseAreReadInPages(t *testing.T) {
	serve := paged(true, func(*http.Request) []any { return []any{Version{ID: 1}, Version{ID: 2}, Version{ID: 3}} })
	c := newClient(t, startNode(t, func(w http.ResponseWriter, r *http.Request) {
		if !r.URL.Query().Has("limit") {
			http.Error(w, `{"error_code":42209,"message":"too large"}`, http.StatusUnprocessableEntity)
			return
		}
		serve(w, r)
	}).url)
	retired, err := c.RetiredIDs(t.Context())
	if err != nil || len(retired) != 3 {
		t.Errorf("got %v, %v", retired, err)
	}
}
