package client

import (
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

// HiddenTopics counts the topics that the user may not describe, and that lists therefore omit. It returns 0 if the broker
// lacks the operation, or the user lacks DESCRIBE on the cluster.
func HiddenTopics(ctx context.Context, broker kmsg.Requestor) (int, error) {
	hidden, err := describeHidden(ctx, broker, nil)
	if errors.Is(err, ErrUnsupported) || errors.Is(err, kerr.UnsupportedVersion) || errors.Is(err, kerr.ClusterAuthorizationFailed) {
		return 0, nil
	}
	return int(hidden.GetTopics()), err
}

// DescribableGroups removes the groups that the user is known to lack DESCRIBE on. ListGroups returns those to a user with
// DESCRIBE on the cluster, and the audit log would record a denial for each request about one.
func DescribableGroups(ctx context.Context, broker kmsg.Requestor, groups []string) []string {
	described, err := describeHidden(ctx, broker, groups)
	if err != nil {
		return groups
	}
	hidden := map[string]bool{}
	for _, name := range described.GetGroups() {
		hidden[string(name)] = true
	}
	return slices.DeleteFunc(groups, func(name string) bool { return hidden[name] })
}

// describeHidden requires DESCRIBE on the cluster.
func describeHidden(ctx context.Context, broker kmsg.Requestor, groups []string) (*adminv1.DescribeHiddenResponse, error) {
	req := &adminv1.DescribeHiddenRequest{}
	for _, name := range groups {
		req.Groups = append(req.Groups, []byte(name))
	}
	resp, err := Call(ctx, broker, &adminv1.Request{Operation: &adminv1.Request_DescribeHidden{DescribeHidden: req}})
	return resp.GetDescribeHidden(), err
}

// MayDescribeCluster checks a permission without using it: denied requests would flood the audit log.
func MayDescribeCluster(ctx context.Context, broker kmsg.Requestor) (bool, error) {
	req := kmsg.NewPtrDescribeClusterRequest()
	req.IncludeClusterAuthorizedOperations = true
	resp, err := req.RequestWith(ctx, broker)
	return err == nil && resp.ClusterAuthorizedOperations&(1<<kmsg.ACLOperationDescribe) != 0, err
}
