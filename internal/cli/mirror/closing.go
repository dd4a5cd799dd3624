package mirror

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client/mirrors"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/platform/text"
	mirrorv1 "github.com/chronik-stream/chronik/proto/mirror/v1"
)

// onlyCloses reports whether a promotion of all topics immediately ends the copy of ACLs, quotas or group configurations.
// If a topic can be promoted, its promotion waits for that copy instead.
func onlyCloses(m mirrors.Mirror) bool {
	onlyHalted := m.CutOverTopics > 0 && len(inStates(m, mirrors.Mirroring, mirrors.Promoting, mirrors.Truncating)) == 0
	return m.State == "active" && (m.ReadOnlyTopics == 0 || onlyHalted) && m.HiddenReadOnlyTopics == 0 && (len(m.Topics)+len(m.FormerTopics) > 0 || m.HiddenTopics > 0) &&
		(m.Settings.ACLs || m.Settings.Quotas || len(m.Settings.Groups) > 0)
}

// awaitFinalCopy precedes a promotion of all topics. If that only closes the mirror, it waits for a copy of the metadata
// that has started after the command. It counts the copies, because the controller has another clock.
func (c *connection) awaitFinalCopy(ctx context.Context, cmd *cobra.Command, name string) error {
	// The last finished copy, the one that may be running, and a new one.
	const wanted = 3
	limit, cancel := c.Limit(ctx, cmd)
	defer cancel()
	progress := c.NewProgress()
	defer progress.Erase()
	seen := map[time.Time]bool{}
	for {
		m, err := c.state(ctx, name, nil)
		if err != nil || !onlyCloses(m) {
			return err
		}
		failures := slices.DeleteFunc(m.Notes, func(n mirrors.Note) bool { return !n.Is(mirrorv1.SyncStatus_Note_KIND_ERROR) })
		if len(failures) > 0 {
			return c.checkClosing(m, failures)
		}
		if m.MetadataCopied != nil {
			seen[*m.MetadataCopied] = true
		}
		if len(seen) == wanted {
			return nil
		}
		progress.Explain("the metadata is copied once more")
		if clock.Sleep(limit, pollInterval) != nil {
			return command.WithCode(command.ExitFailed, errors.New("nothing was changed: the last copy of the metadata has not finished; repeat the command"))
		}
	}
}

// checkClosing rejects a promotion that would end the copy of ACLs or quotas while it fails, and warns of other failures.
func (c *connection) checkClosing(m mirrors.Mirror, failures []mirrors.Note) error {
	for _, n := range failures {
		if (m.Settings.ACLs || m.Settings.Quotas) && n.Topic == "" && n.Group == "" {
			return fmt.Errorf("nothing was changed: the ACLs or quotas may be outdated (%s); to close the mirror anyway, "+
				"first run 'chronik-server mirror alter %s --acls=false --quotas=false'", text.Printable(n.Message), m.Name)
		}
	}
	c.Warn(text.Printable("the source's latest changes of metadata may be missing: " + failures[0].String()))
	return nil
}
