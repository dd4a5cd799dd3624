package schema

import (
	"fmt"
	"slices"
	"strings"
)

// Association assigns a subject to a resource in Confluent's registry. By default, Confluent's serializers use the subject that is
// associated with their topic. Chronik has no associations, so they fall back to the topic's name.
type Association struct {
	ResourceType string `json:"resourceType"`
	Namespace    string `json:"resourceNamespace"`
	Resource     string `json:"resourceName"`
	Type         string `json:"associationType"` // key or value
	Subject      string `json:"subject"`
}

// AssociationWarning describes the associations without which serializers use another subject, or returns "". alias returns the
// target of an alias, or "".
func AssociationWarning(all []Association, alias func(subject string) string) string {
	var changes []string
	for _, a := range all {
		fallback, subject := a.Resource+"-"+a.Type, strings.TrimPrefix(a.Subject, ":.:")
		if a.ResourceType == "topic" && subject != fallback && subject != alias(fallback) {
			changes = append(changes, fmt.Sprintf("%.300q instead of %.300q", fallback, subject))
		}
	}
	if len(changes) == 0 {
		return ""
	}
	return fmt.Sprintf("the associations of topics with subjects are not copied (%d in all), so serializers use other subjects, such as %s; "+
		`follow "Associations" in docs/migration/schemas.md`, len(changes), slices.Min(changes))
}
