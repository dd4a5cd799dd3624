package config

import (
	"slices"
	"strconv"
	"strings"
)

// Portable returns a valid value in a spelling that Kafka parses too, because a Kafka broker exits if its metadata has
// another. It keeps a value that needs no change, since tools compare what they read with what they have set.
func (k Kind) Portable(name, value string) string {
	p := k.Lookup(name)
	if p == nil || p.Own {
		return value
	}
	portable := strings.TrimSpace(value)
	switch {
	case p.Type == List:
		portable = portableList(name, portable)
	case p.Type == Double && strings.Contains(value, "_"):
		if number, err := strconv.ParseFloat(portable, 64); err == nil {
			portable = strconv.FormatFloat(number, 'g', -1, 64)
		}
	}
	if portable == trimLikeJava(value) {
		return value
	}
	return portable
}

// portableList removes empty and repeated items, and line breaks as separators.
func portableList(name, value string) string {
	var items, kafkaItems []string
	for _, item := range splitList(value) {
		if strings.HasSuffix(name, ".throttled.replicas") {
			item = strings.ReplaceAll(item, "+", "")
		}
		if !slices.Contains(items, item) {
			items = append(items, item)
		}
	}
	for item := range strings.SplitSeq(value, ",") {
		kafkaItems = append(kafkaItems, trimLikeJava(item))
	}
	if slices.Equal(items, kafkaItems) {
		return value
	}
	return strings.Join(items, ",")
}

// trimLikeJava keeps the spaces outside ASCII.
func trimLikeJava(text string) string {
	return strings.TrimFunc(text, func(r rune) bool { return r <= ' ' })
}
