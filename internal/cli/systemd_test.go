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

func TestSeveralDirectoriesUnderTheUnit(t *testing.T) {
	s, state, a, b := &secured{t: t, dir: t.TempDir()}, t.TempDir(), t.TempDir(), t.TempDir()
	for _, step := range []struct {
		name, file, variable, want string
	}{
		{"a new node follows the file", "log.dirs: " + a + "," + b, "", a + "," + b},
		{"a new node follows the variable", "num.partitions: 1", a + "," + b, a + "," + b},
		{"the unit supplies the default", "num.partitions: 1", "", state},
		{"existing data is not abandoned", "log.dirs: " + a + "," + b, "", ""},
		{"a node gains a directory", "log.dirs: " + s.dir + "/c," + state, "", s.dir + "/c," + state},
		{"the variable lists it too", "num.partitions: 1", state + "," + s.dir + "/c", state + "," + s.dir + "/c"},
	} {
		unit := []string{"CHRONIK_DATA_DIR=" + state, "STATE_DIRECTORY=" + state, "CHRONIK_KAFKA_PORT=0"}
		if step.variable != "" {
			unit = append(unit, "CHRONIK_LOG_DIRS="+step.variable)
		}
		code, log := withNode(t, unit, []string{"--config", s.write("chronik.yaml", []byte(step.file))}, func(string) {})
		want := "data_dir=" + step.want + " memory_limit"
		if step.want == "" {
			want = "add that directory to log.dirs"
		}
		if (code == 0) != (step.want != "") || !strings.Contains(log, want) || strings.Contains(log, `overridden" setting=`) {
			t.Errorf("%s: exit code %d:\n%s", step.name, code, log)
		}
	}
}

func TestDataWithACorruptIdentityIsNotAbandoned(t *testing.T) {
	s := &secured{t: t, dir: t.TempDir()}
	s.write("meta.properties", []byte("node.id=1\ncrc32c=00000000\n"))
	environ := []string{"CHRONIK_DATA_DIR=" + s.dir, "CHRONIK_KAFKA_PORT=0"}
	code, log := withNode(t, environ, []string{"-o", "log.dirs=" + t.TempDir() + "," + t.TempDir()}, func(string) {})
	if code == 0 || !strings.Contains(log, "add that directory to log.dirs") {
		t.Errorf("exit code %d:\n%s", code, log)
	}
}
