package offline

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/record"
)

func TestARenamedSchemasTopicIsRecognized(t *testing.T) {
	batch := func(offset int64, codec record.Codec, key string) []byte {
		b := record.NewBuilder()
		b.BaseOffset, b.Codec, b.LeaderEpoch = offset, codec, 0
		b.Add(1, []byte(key), []byte(strings.Repeat(key, 20)))
		p, err := b.Build()
		if err != nil {
			t.Fatal(err)
		}
		return p
	}
	const key = `{"keytype":"SCHEMA","subject":"a","version":1,"magic":1}`
	destroyed := make([]byte, 100<<10)
	for _, c := range []struct {
		name, topic string
		segments    [][]byte
		want        bool
	}{
		{"compressed", "registry", [][]byte{batch(0, record.Gzip, key)}, true},
		{"after a destroyed start", "registry", [][]byte{slices.Concat(destroyed, batch(5, record.Gzip, key))}, true},
		{"in a later segment", "registry", [][]byte{destroyed, batch(5, record.Gzip, key)}, true},
		{"after a foreign record", "registry", [][]byte{slices.Concat(batch(0, record.Gzip, "test"), batch(1, record.Gzip, key))}, true},
		{"only its name is left", "prod.Schemas", [][]byte{destroyed}, true},
		{"another destroyed topic", "orders", [][]byte{destroyed}, false},
		{"other records under a similar name", "schema-changes", [][]byte{batch(0, record.Gzip, "orders")}, false},
	} {
		dir := t.TempDir()
		log := filepath.Join(dir, c.topic+"-0")
		if err := os.Mkdir(log, 0o700); err != nil {
			t.Fatal(err)
		}
		for i, p := range c.segments {
			write(t, filepath.Join(log, []string{"00000000000000000000.log", "00000000000000000005.log"}[i]), p)
		}
		if got := isExternalRegistry(vfs.OS{}, dir, c.topic); got != c.want {
			t.Errorf("%s: got %t, want %t", c.name, got, c.want)
		}
	}
}
