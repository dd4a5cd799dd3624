package broker

import (
	"bytes"
	"context"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/security/acl"
	"github.com/chronik-stream/chronik/internal/wire"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// approvingBalancer finds nothing to move and nothing to object to.
type approvingBalancer struct{}

func (approvingBalancer) PreviewBalance(context.Context, *clusterv1.BalanceChange) (*clusterv1.BalancePlan, error) {
	return &clusterv1.BalancePlan{}, nil
}

func (approvingBalancer) BalanceStatus(context.Context) (*clusterv1.BalanceStatus, error) {
	return &clusterv1.BalanceStatus{Auto: true}, nil
}

func TestNodeStatesNeedAlterAndAreAudited(t *testing.T) {
	var audited bytes.Buffer
	inBox(t, func(t *testing.T, b *box) {
		b.broker.opts.Balancer = approvingBalancer{}
		w := newRightsWorld(t, func(bool) *rawConn { return b.dial() })
		b.ctl.addBroker(2)
		c := w.as("user0")
		allow := func(op acl.Operation) {
			right := topicRight("user0", op, acl.ClusterName)
			right.Resource = acl.Cluster
			w.grant([]holder{{acls: []acl.Binding{right}}})
		}
		send := func(value []byte) int16 {
			audited.Reset()
			req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
			req.UnknownTags.Set(wire.TagBalanceChange, value)
			return do[*kmsg.AlterPartitionAssignmentsResponse](c, req, 0).ErrorCode
		}
		change := func(change *clusterv1.BalanceChange) int16 {
			var tags kmsg.Tags
			b.must(wire.SetMessage(&tags, wire.TagBalanceChange, change))
			value, _ := wire.Tag(&tags, wire.TagBalanceChange)
			return send(value)
		}
		rebalance := func(action clusterv1.SetRebalancing_Action) int16 {
			return change(&clusterv1.BalanceChange{Kind: &clusterv1.BalanceChange_Rebalancing{Rebalancing: &clusterv1.SetRebalancing{Action: action}}})
		}
		drain := func(dryRun bool) int16 {
			return change(&clusterv1.BalanceChange{DryRun: dryRun, Kind: &clusterv1.BalanceChange_Nodes{
				Nodes: &clusterv1.SetNodeStates{NodeIds: []int32{2}, State: clusterv1.AdminState_ADMIN_STATE_DRAINING},
			}})
		}
		status := func() []any {
			req := kmsg.NewPtrListPartitionReassignmentsRequest()
			req.UnknownTags.Set(wire.TagBalanceStatus, []byte{})
			resp := do[*kmsg.ListPartitionReassignmentsResponse](c, req, 0)
			_, found := wire.Tag(&resp.UnknownTags, wire.TagBalanceStatus)
			return []any{resp.ErrorCode, found}
		}
		want := func(what string, code, wantCode int16, state metadata.NodeState, line string) {
			t.Helper()
			wantEqual(t, what, []any{code, b.ctl.Image().NodeState(2)}, []any{wantCode, state})
			if got := audited.String(); !strings.Contains(got, line) || line == "" && got != "" {
				t.Errorf("%s: the audit log has %q, want %q", what, got, line)
			}
		}
		const denied = codeClusterAuthorizationFailed
		wantEqual(t, "the status without permissions", status(), []any{denied, false})
		allow(acl.Describe)
		wantEqual(t, "the status", status(), []any{codeNone, true})
		want("a drain with DESCRIBE", drain(false), denied, metadata.NodeActive, "user=user0")
		allow(acl.Alter)
		want("an invalid message", send([]byte{0xff}), metadata.CodeInvalidRequest, metadata.NodeActive, "")
		want("an empty message", send([]byte{}), metadata.CodeInvalidRequest, metadata.NodeActive, "")
		want("a dry run", drain(true), codeNone, metadata.NodeActive, "")
		want("a drain", drain(false), codeNone, metadata.NodeDraining, `action="drain node" on=2`)
		want("a second drain", drain(false), metadata.CodeInvalidRequest, metadata.NodeDraining, "")
		want("a rebalance", rebalance(clusterv1.SetRebalancing_ACTION_START), codeNone, metadata.NodeDraining, `action="start rebalance"`)
		want("the balancer's own action", rebalance(clusterv1.SetRebalancing_ACTION_FINISH), metadata.CodeInvalidRequest, metadata.NodeDraining, "")
		want("a cancellation", rebalance(clusterv1.SetRebalancing_ACTION_CANCEL), codeNone, metadata.NodeDraining, `action="cancel rebalance"`)
	}, withRights, withAudit(&audited))
}
