package client

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/wire"
)

var errOmittedGroups = errors.New("it cannot load a partition of __consumer_offsets, which 'chronik-server cluster status' names")

// ListGroups is kadm's ListGroups, except that the ShardErrors also name each broker that has omitted some of its groups.
func ListGroups(ctx context.Context, cl *kgo.Client, states ...string) (kadm.ListedGroups, error) {
	req := kmsg.NewPtrListGroupsRequest()
	req.StatesFilter = states
	req.UnknownTags.Set(wire.TagOmittedGroups, []byte{})
	listed, failed := kadm.ListedGroups{}, &kadm.ShardErrors{Name: kmsg.ListGroups.Name(), AllFailed: true}
	for _, shard := range cl.RequestSharded(ctx, req) {
		resp, _ := shard.Resp.(*kmsg.ListGroupsResponse)
		err := shard.Err
		if err == nil {
			err = kerr.ErrorForCode(resp.ErrorCode)
		}
		if err == nil {
			failed.AllFailed = false
			for _, g := range resp.Groups {
				listed[g.Group] = kadm.ListedGroup{
					Coordinator: shard.Meta.NodeID, Group: g.Group, GroupType: g.GroupType, ProtocolType: g.ProtocolType, State: g.GroupState,
				}
			}
			if _, omitted := wire.Tag(&resp.UnknownTags, wire.TagOmittedGroups); omitted {
				err = errOmittedGroups
			}
		}
		if err != nil {
			failed.Errs = append(failed.Errs, kadm.ShardError{Req: shard.Req, Err: err, Broker: shard.Meta})
		}
	}
	if len(failed.Errs) == 0 {
		return listed, nil
	}
	return listed, failed
}
