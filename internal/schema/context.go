package schema

import "strings"

// SplitContext splits a subject such as ":.eu:orders" into the prefix of its named context, ":.eu:", and its name. The prefix
// is empty for the default context.
func SplitContext(subject string) (prefix, name string) {
	qualified, hasContext := strings.CutPrefix(subject, ":.")
	if !hasContext {
		return "", subject
	}
	context, name, _ := strings.Cut(qualified, ":")
	if context == "" {
		return "", name
	}
	return ":." + context + ":", name
}
