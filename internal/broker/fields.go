package broker

// topicPartition is the key of a partition that a request names.
type topicPartition struct {
	topic string
	index int32
}

// twice adds key to seen, and reports whether it was already there.
func twice[K comparable](seen map[K]struct{}, key K) bool {
	_, again := seen[key]
	seen[key] = struct{}{}
	return again
}

// orEmpty returns the text of a field that may be null.
func orEmpty(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}

// orNull returns the value for a nullable string field.
func orNull(s string, null bool) *string {
	if null {
		return nil
	}
	return &s
}
