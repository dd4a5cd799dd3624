package admin

import (
	"net"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/cli/command"
)

// A group whose coordinator cannot be asked is not taken for one that does not exist.
func TestDeleteGroupsWithoutACoordinator(t *testing.T) {
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1))
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	at := cluster.ListenAddrs()[0]
	host, port, _ := net.SplitHostPort(at)
	number, _ := strconv.Atoi(port)
	cluster.ControlKey(int16(kmsg.FindCoordinator), func(req kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		resp := req.ResponseKind().(*kmsg.FindCoordinatorResponse)
		for _, key := range req.(*kmsg.FindCoordinatorRequest).CoordinatorKeys {
			c := kmsg.NewFindCoordinatorResponseCoordinator()
			if c.Key, c.Host, c.Port = key, host, int32(number); key == "hidden" {
				c.ErrorCode = kerr.GroupAuthorizationFailed.Code
			}
			resp.Coordinators = append(resp.Coordinators, c)
		}
		return resp, nil, true
	})
	for _, how := range []string{"--yes", "--dry-run"} {
		code, _, log := output("group", "delete", "gone", "hidden", how, "-b", at)
		if code != command.ExitFailed || !strings.Contains(log, "cannot delete group hidden: ") || !strings.Contains(log, "GROUP_AUTHORIZATION_FAILED") ||
			!strings.Contains(log, "cannot delete group gone: ") {
			t.Errorf("%s: exit code %d: %s", how, code, log)
		}
	}
}

// A list without the groups of one node is printed, and is no success for a script.
func TestListGroupsWithoutANode(t *testing.T) {
	cluster, err := kfake.NewCluster(kfake.NumBrokers(2))
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	cluster.ControlKey(int16(kmsg.ListGroups), func(req kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		resp := req.ResponseKind().(*kmsg.ListGroupsResponse)
		if cluster.CurrentNode() == 0 {
			resp.ErrorCode = kerr.UnknownServerError.Code
			return resp, nil, true
		}
		g := kmsg.NewListGroupsResponseGroup()
		g.Group = "billing"
		resp.Groups = append(resp.Groups, g)
		return resp, nil, true
	})
	code, out, log := output("group", "list", "--format", "name", "-b", cluster.ListenAddrs()[0])
	if code != command.ExitFailed || out != "billing\n" || !strings.Contains(log, "node 0 did not list the groups") {
		t.Errorf("exit code %d: %s%s", code, out, log)
	}
}
