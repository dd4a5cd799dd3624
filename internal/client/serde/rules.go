package serde

import (
	"encoding/json"
	"fmt"
	"slices"

	"github.com/chronik-stream/chronik/internal/client"
)

// rejectTransforms returns an error if a rule set makes serializers change a value, for example by encrypting it. The encoder
// runs no rules, so it would expose the value, and deserializers would reverse a change that never happened.
func rejectTransforms(ruleSet json.RawMessage) error {
	if len(ruleSet) == 0 {
		return nil
	}
	type rule struct {
		Name, Kind, Mode, Type string
		Disabled               bool
	}
	var set struct{ DomainRules, EncodingRules []rule }
	if err := json.Unmarshal(ruleSet, &set); err != nil {
		return fmt.Errorf("its rule set is invalid: %w", err)
	}
	for _, r := range slices.Concat(set.DomainRules, set.EncodingRules) {
		if !r.Disabled && r.Kind != "CONDITION" && r.Mode != "READ" {
			return client.Invalidf("its rule %q of type %q changes the values that a serializer writes, and Chronik runs no rules; "+
				"write the records with a serializer that does", r.Name, r.Type)
		}
	}
	return nil
}
