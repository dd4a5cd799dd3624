package client

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/security/acl"
)

// Principal returns the principal of a user.
func Principal(user string) string {
	if strings.HasPrefix(user, "User:") {
		return user
	}
	return "User:" + user
}

// FindACLs returns the ACLs that one of the filters matches, each once.
func FindACLs(ctx context.Context, cl *kgo.Client, filters ...acl.Filter) ([]acl.Binding, error) {
	set := acl.NewSet()
	for _, f := range filters {
		req := kmsg.NewPtrDescribeACLsRequest()
		req.ResourceType, req.ResourcePatternType, req.ResourceName = kmsg.ACLResourceType(f.Resource), kmsg.ACLResourcePatternType(f.Pattern), f.Name
		req.Principal, req.Host, req.Operation, req.PermissionType = f.Principal, f.Host, kmsg.ACLOperation(f.Operation), kmsg.ACLPermissionType(f.Permission)
		resp, err := req.RequestWith(ctx, cl)
		if err == nil {
			err = KafkaError(resp.ErrorCode, resp.ErrorMessage)
		}
		if err != nil {
			return nil, err
		}
		for _, r := range resp.Resources {
			for _, a := range r.ACLs {
				set.Add(acl.Binding{
					Resource: acl.ResourceType(r.ResourceType), Pattern: acl.PatternType(r.ResourcePatternType), Name: r.ResourceName,
					Principal: a.Principal, Host: a.Host, Operation: acl.Operation(a.Operation), Permission: acl.Permission(a.PermissionType),
				})
			}
		}
	}
	return slices.Collect(set.All()), nil
}

// CreateACLs creates ACLs, and returns one result for each.
func CreateACLs(ctx context.Context, cl *kgo.Client, list []acl.Binding) ([]kmsg.CreateACLsResponseResult, error) {
	req := kmsg.NewPtrCreateACLsRequest()
	for _, b := range list {
		r := kmsg.NewCreateACLsRequestCreation()
		r.ResourceType, r.ResourcePatternType, r.ResourceName = kmsg.ACLResourceType(b.Resource), kmsg.ACLResourcePatternType(b.Pattern), b.Name
		r.Principal, r.Host, r.Operation, r.PermissionType = b.Principal, b.Host, kmsg.ACLOperation(b.Operation), kmsg.ACLPermissionType(b.Permission)
		req.Creations = append(req.Creations, r)
	}
	resp, err := req.RequestWith(ctx, cl)
	if err != nil {
		return nil, err
	}
	if len(resp.Results) != len(list) {
		return nil, errors.New("the ACL response does not match the request")
	}
	return resp.Results, nil
}

// DeleteACLs deletes exactly the given ACLs, and returns one result for each.
func DeleteACLs(ctx context.Context, cl *kgo.Client, list []acl.Binding) ([]kmsg.DeleteACLsResponseResult, error) {
	req := kmsg.NewPtrDeleteACLsRequest()
	for _, b := range list {
		r := kmsg.NewDeleteACLsRequestFilter()
		r.ResourceType, r.ResourcePatternType, r.ResourceName = kmsg.ACLResourceType(b.Resource), kmsg.ACLResourcePatternType(b.Pattern), &b.Name
		r.Principal, r.Host, r.Operation, r.PermissionType = &b.Principal, &b.Host, kmsg.ACLOperation(b.Operation), kmsg.ACLPermissionType(b.Permission)
		req.Filters = append(req.Filters, r)
	}
	resp, err := req.RequestWith(ctx, cl)
	if err != nil {
		return nil, err
	}
	if len(resp.Results) != len(list) {
		return nil, errors.New("the ACL response does not match the request")
	}
	return resp.Results, nil
}

// AllACLs returns every ACL.
func AllACLs(ctx context.Context, cl *kgo.Client) ([]acl.Binding, error) {
	return FindACLs(ctx, cl, acl.Filter{Resource: acl.AnyResource, Pattern: acl.AnyPattern, Operation: acl.AnyOperation, Permission: acl.AnyPermission})
}

// Authorizer returns an authorizer that decides as the cluster does. It calls skipped for settings that it cannot read.
func Authorizer(ctx context.Context, cl *kgo.Client, skipped func(settings string, why error)) (*acl.Authorizer, error) {
	list, err := AllACLs(ctx, cl)
	if err != nil {
		return nil, err
	}
	settings, err := aclSettings(ctx, kadm.NewClient(cl), skipped)
	if err != nil {
		return nil, err
	}
	return settings.Authorizer(acl.NewSet(list...)), nil
}

// aclSettings asks a node for the settings that decide beside the ACLs; all nodes should have the same.
func aclSettings(ctx context.Context, adm *kadm.Client, skipped func(settings string, why error)) (*acl.Settings, error) {
	brokers, err := adm.ListBrokers(ctx)
	if err != nil {
		return nil, err
	}
	s := &acl.Settings{}
	configs, err := adm.DescribeBrokerConfigs(ctx, brokers.NodeIDs()[:min(1, len(brokers))]...)
	if err == nil && len(configs) == 1 {
		err = configs[0].Err
	}
	if errors.Is(err, kerr.ClusterAuthorizationFailed) {
		skipped("super.users and allow.everyone.if.no.acl.found", err)
		return s, nil
	}
	if err == nil && len(configs) != 1 {
		err = errors.New("no node reported its configuration")
	}
	if err != nil {
		return nil, err
	}
	for _, k := range configs[0].Configs {
		switch {
		case k.Key == "super.users" && k.Value == nil:
			skipped("super.users", errors.New("this cluster does not report it"))
		case k.Key == "super.users":
			if s.SuperUsers, err = acl.SuperUsers(k.MaybeValue()); err != nil {
				return nil, err
			}
		case k.Key == "allow.everyone.if.no.acl.found":
			s.AllowIfNoACL = strings.EqualFold(k.MaybeValue(), "true")
		}
	}
	return s, nil
}
