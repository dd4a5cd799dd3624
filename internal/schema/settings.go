package schema

// WithoutNulls returns decoded settings without their null members. Confluent stores such a property, which
// Chronik would read as empty.
func WithoutNulls(value any) any {
	switch v := value.(type) {
	case map[string]any:
		members := map[string]any{}
		for name, member := range v {
			if member != nil {
				members[name] = WithoutNulls(member)
			}
		}
		return members
	case []any:
		elements := make([]any, len(v))
		for i, element := range v {
			elements[i] = WithoutNulls(element)
		}
		return elements
	}
	return value
}
