package cli

import (
	"strings"
	"testing"
)

func TestDataDirUnderTheUnit(t *testing.T) {
	s, state, other := &secured{t: t, dir: t.TempDir()}, t.TempDir(), t.TempDir()
	unit := []string{"CHRONIK_DATA_DIR=" + state, "STATE_DIRECTORY=" + state, "CHRONIK_KAFKA_PORT=0"}
	for _, step := range []struct {
		name, file, want string
		overridden       bool
	}{
		{"a new node follows the file", "data.dir: " + other, other, false},
		{"the unit supplies the default", "num.partitions: 1", state, false},
		{"existing data is kept", "data.dir: " + other, state, true},
	} {
		code, log := withNode(t, unit, []string{"--config", s.write("chronik.yaml", []byte(step.file))}, func(string) {})
		if code != 0 || !strings.Contains(log, "data_dir="+step.want) || strings.Contains(log, `overridden" setting=data.dir`) != step.overridden {
			t.Errorf("%s: exit code %d:\n%s", step.name, code, log)
		}
	}
}
