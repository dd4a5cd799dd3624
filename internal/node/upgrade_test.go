package node

import (
	"strings"
	"testing"
)

// A new data directory may have got a configuration for an earlier version, unless that version would have refused it.
func TestFirstStartNamesPropertiesThatGainedAnEffect(t *testing.T) {
	const warning = `now take effect" properties=replica.lag.time.max.ms`
	earlier := settings(t, "replica.lag.time.max.ms", "5000")
	if log := logOf(t, earlier, nil); !strings.Contains(log, warning) {
		t.Errorf("no warning at the first start:\n%s", log)
	}
	if log := logOf(t, earlier, nil); strings.Contains(log, warning) {
		t.Errorf("a warning at the second start:\n%s", log)
	}
	if log := logOf(t, settings(t, "replica.lag.time.max.ms", "5000", "kafka.port", "", "listeners", "PLAINTEXT://127.0.0.1:0"), nil); strings.Contains(log, warning) {
		t.Errorf("a warning with listeners:\n%s", log)
	}
}
