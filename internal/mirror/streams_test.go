package mirror

import "testing"

func TestRepartitionTopicsAreRecognizedByTheirNames(t *testing.T) {
	for name, want := range map[string]bool{
		"app-counts-repartition":                                       true,
		"app-join-subscription-registration-topic":                     true,
		"app-KTABLE-FK-JOIN-SUBSCRIPTION-RESPONSE-0000000014-topic":    true,
		"app-KTABLE-FK-JOIN-SUBSCRIPTION-STATE-STORE-0000000010-topic": false,
		"app-counts-repartition-changelog":                             false,
		"repartition":                                                  false,
	} {
		if got := IsRepartitionTopic(name); got != want {
			t.Errorf("IsRepartitionTopic(%q) = %t", name, got)
		}
	}
}
