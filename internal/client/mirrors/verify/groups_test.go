package verify

import (
	"fmt"
	"testing"

	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

func TestAnIncompleteListingOfGroupsFailsTheComparison(t *testing.T) {
	v := &verifier{report: &Report{}, ends: map[string][]int64{"a": {0}}}
	err := v.groups(t.Context(), &adminv1.InspectSourceResponse{GroupsError: "no coordinator"})
	if got := fmt.Sprint(v.report.Differences); err != nil || got != "[some groups were not compared: no coordinator]" {
		t.Error(got, err)
	}
}
