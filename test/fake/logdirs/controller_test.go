package logdirs

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

func TestADedicatedControllerNeedsOnlyItsMetadataDirectory(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := &cluster{Fixture: testcluster.StartFixture(t, testcluster.Options{Nodes: 3, Drives: 1})}
		n := c.Nodes[2]
		c.Must(n.Stop())
		n.Properties = map[string]string{"process.roles": "controller", "metadata.log.dir": disk0, "log.dirs": disk1}
		c.StartNodes(n)
		wantWarning := func() {
			t.Helper()
			time.Sleep(30 * time.Second)
			if b := c.Image().Broker(n.ID); b.Fenced {
				t.Fatalf("the controller is fenced (%v)", n.Err())
			}
			resp, err := c.call(c.Nodes[0], &adminv1.Request{
				Operation: &adminv1.Request_ListProblems{ListProblems: &adminv1.ListProblemsRequest{NodeId: &n.ID}},
			})
			c.Must(err)
			problems := resp.GetListProblems().GetProblems()
			if len(problems) == 0 || slices.ContainsFunc(problems, func(p *adminv1.Problem) bool {
				return !p.GetWarning() || !strings.Contains(string(p.GetMessage()), "remove the path from log.dirs")
			}) {
				t.Errorf("the problems are %v, want a warning that advises removing the path", problems)
			}
		}
		n.Drive(disk1).Unmount()
		wantWarning()
		c.Must(n.Stop())
		c.StartNodes(n)
		wantWarning()
	})
}
