package registry

import "testing"

func TestABooleanMayBeAnInteger(t *testing.T) {
	var got struct {
		Normalize *bool `json:"normalize"`
	}
	for text, want := range map[string]bool{"0": false, "1": true, "-2": true, "100000000000000000000": true} {
		err := unmarshal([]byte(`{"normalize":`+text+`}`), &got)
		if err != nil || got.Normalize == nil || *got.Normalize != want {
			t.Errorf("%s is not read as %t: %v", text, want, err)
		}
	}
	for _, text := range []string{"0.5", `"0"`} {
		err := unmarshal([]byte(`{"normalize":`+text+`}`), &got)
		if err == nil {
			t.Errorf("%s is accepted", text)
		}
	}
}
