package cli

import (
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/testutil/wait"
)

func TestARestoreContinuesWithoutLostRecords(t *testing.T) {
	t.Parallel()
	node := startBackedUp(t, t.TempDir(), "PLAINTEXT")
	node.expect(0, "", "topic create orders -p 1")
	node.expect(0, "", "produce orders a b")
	node.create()
	lost := node.objects("*/*.data")[0]
	node.expect(0, "", "produce orders c d")
	node.create()
	if err := os.Remove(lost); err != nil {
		t.Fatal(err)
	}
	node.expect(0, "no restore has stopped", "backup skip-lost")
	node.expect(0, "", "backup restore orders --as skipped --no-wait")
	node.expect(0, "", "backup restore orders --as truncated --no-wait")
	wait.For(t, "both restores to stop", func() error {
		if out := node.expect(0, "", "backup skip-lost --dry-run"); !strings.Contains(out, "would skip 2 lost ranges") {
			return errors.New(out)
		}
		return nil
	})
	node.expect(3, `(?s)is missing.*skipped-0: offsets 0 to 1 are lost.*backup skip-lost`, "backup status")
	node.expect(1, `"orders" is not being restored`, "backup skip-lost orders --yes")
	node.expect(2, `(?s)offsets 0 to 1 are lost.*confirm with --yes`, "backup skip-lost skipped")
	node.expect(0, "^skipped-0: offsets 0 to 1 are lost\nskipping 1 lost range", "backup skip-lost skipped --yes")

	node.expect(0, "3 records would be deleted", "topic truncate truncated --before 3 --dry-run")
	node.expect(2, "confirm with --yes", "topic truncate truncated --before 3")
	node.expect(0, "^truncated-0\n$", "backup skip-lost --dry-run --format name")
	node.expect(0, "new start offset 3", "topic truncate truncated --before 3 --yes")
	node.expect(0, "^d\n$", "consume truncated")
	node.expect(0, "^c\nd\n$", "consume skipped")
}
