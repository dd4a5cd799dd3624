package client

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

// HiddenTopics counts the topics that the user may not describe, and that lists therefore omit. It returns 0 if that is unknown.
func HiddenTopics(ctx context.Context, broker kmsg.Requestor) int {
	return int(describeHidden(ctx, broker, nil).GetTopics())
}

// DescribableGroups removes the groups that the user is known to lack DESCRIBE on. ListGroups returns those to a user with
// DESCRIBE on the cluster, and the audit log would record a denial for each request about one.
func DescribableGroups(ctx context.Context, broker kmsg.Requestor, groups []string) []string {
	hidden := map[string]bool{}
	for _, name := range describeHidden(ctx, broker, groups).GetGroups() {
		hidden[string(name)] = true
	}
	return slices.DeleteFunc(groups, func(name string) bool { return hidden[name] })
}

// describeHidden requires DESCRIBE on the cluster. It returns nil after an error, as from Kafka or an earlier release.
func describeHidden(ctx context.Context, broker kmsg.Requestor, groups []string) *adminv1.DescribeHiddenResponse {
	req := &adminv1.DescribeHiddenRequest{}
	for _, name := range groups {
		req.Groups = append(req.Groups, []byte(name))
	}
	resp, _ := Call(ctx, broker, &adminv1.Request{Operation: &adminv1.Request_DescribeHidden{DescribeHidden: req}})
	return resp.GetDescribeHidden()
}
