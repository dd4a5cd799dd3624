package seed

import (
	"maps"

	"github.com/chronik-stream/chronik/internal/backup/point"
	"github.com/chronik-stream/chronik/internal/config"
)

// inheritedSettings returns the broker settings of the source without which a restored cluster would silently delete
// records, or have no backup. It omits those that the new node's configuration has. w is nil for a point of release 0.4.0.
func inheritedSettings(w *point.Writer, given func(name string) bool) map[string]string {
	settings := map[string]string{}
	if w == nil {
		return settings
	}
	if w.Scheduled {
		settings["backup.enable"] = "true"
	}
	for name, value := range w.Defaults.Preserving(point.RetentionOf(config.DefaultTopic())) {
		settings["log."+name] = value
	}
	if given("log.retention.hours") || given("log.retention.minutes") {
		delete(settings, "log.retention.ms")
	}
	maps.DeleteFunc(settings, func(name, _ string) bool { return given(name) })
	return settings
}
