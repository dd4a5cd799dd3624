package mirror

import (
	"strings"

	"github.com/chronik-stream/chronik/internal/config"
)

// TieringConfigs returns the properties that make a new copy tiered like its source, or nil if the source is not
// tiered. They are copied only once, because the disks of the two clusters differ, and the operator may change them.
func TieringConfigs(source map[string]Setting) map[string]*string {
	const enable = "remote.storage.enable"
	if !strings.EqualFold(source[enable].Value, "true") {
		return nil
	}
	values := map[string]*string{enable: new("true")}
	for _, name := range []string{"local.retention.ms", "local.retention.bytes"} {
		if s := source[name]; s.Origin != OriginDefault && config.CheckTopicConfig(name, s.Value) == nil {
			values[name] = &s.Value
		}
	}
	return values
}
