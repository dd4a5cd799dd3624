package metadata

import "strings"

// IsChangelogOf reports whether a topic has the name that Quix Streams or Faust gives to a changelog of the group.
// Their members subscribe to changelogs in order to restore their state, but never commit offsets for them, so the
// records there are not lag.
func IsChangelogOf(group, topic string) bool {
	if strings.HasPrefix(topic, "changelog__"+group+"--") {
		return true
	}
	table, ok := strings.CutPrefix(topic, group+"-")
	return ok && strings.HasSuffix(table, "-changelog")
}
