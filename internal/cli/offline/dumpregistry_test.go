package offline

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/record"
)

func TestDumpRegistry(t *testing.T) {
	t.Chdir(t.TempDir())
	b := record.NewBuilder()
	b.Add(second, []byte("version/2/a/b"), []byte(`{"id":7}`))
	b.Add(second, []byte("config/0/a"), nil)
	b.Add(second, []byte("schema/7/"), []byte(`{}`))
	segment := filepath.Join("__schema_registry-0", "00000000000000000000.log")
	write(t, segment, build(t, b))

	const at = " timestamp=2025-11-24T16:00:00.000Z "
	for _, args := range [][]string{{"dump-log", filepath.Dir(segment)}, {"dump-log", segment, "--schema-registry"}} {
		_, out, _ := run(args...)
		for _, want := range []string{
			"registry-version offset=0" + at + `subject=a/b version=2 value="{\"id\":7}"`,
			"registry-config-deleted offset=1" + at + "subject=a\n",
			"unreadable offset=2" + at + "id=7 error=",
		} {
			if !strings.Contains(out, want) {
				t.Errorf("%v does not print %s:\n%s", args, want, out)
			}
		}
	}
}
