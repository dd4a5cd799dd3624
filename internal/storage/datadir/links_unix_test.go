//go:build unix

package datadir

import (
	"errors"
	"os"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

func TestSurveyRejectsALogThatIsLinkedIntoAnotherDirectory(t *testing.T) {
	const segment = "/00000000000000000000.log"
	inDirectory := func(link func(string, string) error) func(string, string) error {
		return func(log, alias string) error {
			return errors.Join(os.Mkdir(alias, 0o700), link(log+segment, alias+segment))
		}
	}
	for name, c := range map[string]struct {
		create func(log, alias string) error
		want   error
	}{
		"link to the log":   {os.Symlink, ErrIdentity},
		"link to a segment": {inDirectory(os.Symlink), ErrIdentity},
		"hard link":         {inDirectory(os.Link), nil},
		"copy":              {func(log, alias string) error { return os.CopyFS(alias, os.DirFS(log)) }, nil},
	} {
		a, b := t.TempDir(), t.TempDir()
		err := errors.Join(
			SaveMeta(vfs.OS{}, a, &Meta{NodeID: 1, DirectoryID: [16]byte{1}}),
			SaveMeta(vfs.OS{}, b, &Meta{NodeID: 1, DirectoryID: [16]byte{2}, Owner: [16]byte{1}}),
			os.Mkdir(b+"/t-0", 0o700), os.WriteFile(b+"/t-0"+segment, nil, 0o600), c.create(b+"/t-0", a+"/t-0"),
		)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := Survey(vfs.OS{}, a, []string{a, b}, time.Hour); !errors.Is(err, c.want) {
			t.Errorf("%s: got %v, want %v", name, err, c.want)
		}
	}
}
