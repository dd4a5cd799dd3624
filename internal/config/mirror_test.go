package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestMirrorSourceFile(t *testing.T) {
	file := filepath.Join(t.TempDir(), "chronik.yaml")
	if err := os.WriteFile(file, []byte("mirror.source.east.config: /file/east\nmirror.source.old-kafka.config: /file/old\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	c, err := Load(Sources{
		File:    file,
		Environ: []string{"CHRONIK_MIRROR_SOURCE_OLD_KAFKA_CONFIG=/env/old", "CHRONIK_MIRROR_SOURCE_DIR=/sources"},
		Flags:   []Setting{{Name: "mirror.source.EU.west.config", Value: "/flag/west", Flag: "-o"}},
	})
	if err != nil {
		t.Fatal(err)
	}
	for mirror, want := range map[string]string{
		"east": "/file/east", "old-kafka": "/env/old", "EU.west": "/flag/west", "Other": filepath.Join("/sources", "Other.properties"),
		"": "", "..": "", "../secret": "", "a/b": "", `a\b`: "",
	} {
		if got, err := c.MirrorSourceFile(mirror); got != want || (err != nil) != (want == "") {
			t.Errorf("%q: %q, %v; want %q", mirror, got, err, want)
		}
	}
	if unused := c.WithoutEffect(); len(unused) > 0 {
		t.Errorf("reported as without effect: %v", unused)
	}
}

func TestRequestsCannotSetMirrorSources(t *testing.T) {
	c, err := Load(Sources{})
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"mirror.source.dir", "mirror.source.east.config"} {
		if err := KindBroker.Lookup(name).ChangeableAt(false); err == nil {
			t.Errorf("%s is dynamic", name)
		}
		changed, err := c.With(Dynamic{Broker: map[string]string{name: "/elsewhere"}})
		if err != nil {
			t.Fatal(err)
		}
		if path, _ := changed.MirrorSourceFile("east"); strings.Contains(path, "elsewhere") {
			t.Errorf("a dynamic %s selects %s", name, path)
		}
	}
}
