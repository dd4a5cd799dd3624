package broker

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/security/acl"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// DescribeAcls (29), CreateAcls (30) and DeleteAcls (31), versions 1 to 3, at any broker, which forwards
// changes to the controller. Like Kafka, a broker without an authorizer returns SECURITY_DISABLED, from which
// clients conclude that there are no ACLs.
//   - 1: pattern types (KIP-290).
//   - 2: flexible.
//   - 3: user resources (KIP-373).

// authorizer returns the authorizer for the newest ACLs, or nil if authorization is disabled. A decision may be
// cached for as long as the authorizer's Edition is unchanged.
func (b *Broker) authorizer() *acl.Authorizer {
	if b.opts.Authorizer == nil {
		return nil
	}
	return b.opts.Authorizer.Authorizer(b.ctl.Image().ACLs())
}

var errNoAuthorizer = &metadata.Error{
	Code: codeSecurityDisabled, Message: "no authorizer is configured, so all clients have all permissions; " +
		"set authorizer.class.name on every node to enable ACLs",
}

func (b *Broker) describeACLs(c *call, req *kmsg.DescribeACLsRequest) kmsg.Response {
	resp := kmsg.NewPtrDescribeACLsResponse()
	f := acl.Filter{ // an unknown enum value matches nothing, as in Kafka
		Resource: acl.ResourceType(req.ResourceType), Pattern: acl.PatternType(req.ResourcePatternType), Name: req.ResourceName,
		Principal: req.Principal, Host: req.Host, Operation: acl.Operation(req.Operation), Permission: acl.Permission(req.PermissionType),
	}
	if b.opts.Authorizer == nil {
		resp.ErrorCode, resp.ErrorMessage = errNoAuthorizer.Code, &errNoAuthorizer.Message
		return resp
	}
	if err := c.session.authorizeCluster(acl.Describe); err != nil {
		resp.ErrorCode, resp.ErrorMessage = code(err), message(err)
		return resp
	}
	var last *kmsg.DescribeACLsResponseResource
	for _, m := range b.ctl.Image().ACLs().Matching(f) { // Matching returns the ACLs of one resource pattern together
		on, pattern := kmsg.ACLResourceType(m.Resource), kmsg.ACLResourcePatternType(m.Pattern)
		if last == nil || last.ResourceType != on || last.ResourcePatternType != pattern || last.ResourceName != m.Name {
			r := kmsg.NewDescribeACLsResponseResource()
			r.ResourceType, r.ResourcePatternType, r.ResourceName = on, pattern, m.Name
			resp.Resources = append(resp.Resources, r)
			last = &resp.Resources[len(resp.Resources)-1]
		}
		a := kmsg.NewDescribeACLsResponseResourceACL()
		a.Principal, a.Host, a.Operation, a.PermissionType = m.Principal, m.Host, kmsg.ACLOperation(m.Operation), kmsg.ACLPermissionType(m.Permission)
		last.ACLs = append(last.ACLs, a)
	}
	return resp
}

func (b *Broker) createACLs(c *call, req *kmsg.CreateACLsRequest) kmsg.Response {
	cmd := &clusterv1.CreateAcls{}
	for _, r := range req.Creations {
		cmd.Acls = append(cmd.Acls, &clusterv1.Acl{
			ResourceType: int32(r.ResourceType), PatternType: int32(r.ResourcePatternType), Name: text(r.ResourceName), Principal: text(r.Principal), Host: text(r.Host),
			Operation: int32(r.Operation), Permission: int32(r.PermissionType),
		})
	}
	response, err := b.alterACLs(c, &clusterv1.Command{Kind: &clusterv1.Command_CreateAcls{CreateAcls: cmd}}, len(cmd.Acls))
	results := response.GetCreateAcls().GetResults()
	if err == nil && len(results) != len(cmd.Acls) {
		err = errOtherResponse
	}
	resp := kmsg.NewPtrCreateACLsResponse()
	for i := range cmd.Acls {
		r := kmsg.NewCreateACLsResponseResult()
		if err != nil {
			r.ErrorCode, r.ErrorMessage = submitCode(err), message(err)
		} else if results[i].GetCode() != 0 {
			r.ErrorCode, r.ErrorMessage = int16(results[i].GetCode()), &results[i].Message
		}
		resp.Results = append(resp.Results, r)
	}
	return resp
}

func (b *Broker) deleteACLs(c *call, req *kmsg.DeleteACLsRequest) kmsg.Response {
	cmd := &clusterv1.DeleteAcls{}
	for _, r := range req.Filters {
		cmd.Filters = append(cmd.Filters, &clusterv1.DeleteAcls_Filter{
			ResourceType: int32(r.ResourceType), PatternType: int32(r.ResourcePatternType), Name: optional(r.ResourceName), Principal: optional(r.Principal),
			Host: optional(r.Host), Operation: int32(r.Operation), Permission: int32(r.PermissionType),
		})
	}
	response, err := b.alterACLs(c, &clusterv1.Command{Kind: &clusterv1.Command_DeleteAcls{DeleteAcls: cmd}}, len(cmd.Filters))
	results := response.GetDeleteAcls().GetResults()
	if err == nil && len(results) != len(cmd.Filters) {
		err = errOtherResponse
	}
	resp := kmsg.NewPtrDeleteACLsResponse()
	for i := range cmd.Filters {
		r := kmsg.NewDeleteACLsResponseResult()
		if err != nil {
			r.ErrorCode, r.ErrorMessage = submitCode(err), message(err)
		} else if results[i].GetCode() != 0 {
			r.ErrorCode, r.ErrorMessage = int16(results[i].GetCode()), &results[i].Message
		} else {
			for _, d := range results[i].GetAcls() {
				m := kmsg.NewDeleteACLsResponseResultMatchingACL()
				m.ResourceType, m.ResourcePatternType = kmsg.ACLResourceType(d.GetResourceType()), kmsg.ACLResourcePatternType(d.GetPatternType())
				m.ResourceName, m.Principal, m.Host = d.GetName(), d.GetPrincipal(), d.GetHost()
				m.Operation, m.PermissionType = kmsg.ACLOperation(d.GetOperation()), kmsg.ACLPermissionType(d.GetPermission())
				r.MatchingACLs = append(r.MatchingACLs, m)
			}
		}
		resp.Results = append(resp.Results, r)
	}
	return resp
}

// alterACLs authorizes a command with n ACL changes and sends it to the controller. If n is 0, it sends
// nothing.
func (b *Broker) alterACLs(c *call, cmd *clusterv1.Command, n int) (*clusterv1.Answer, error) {
	if b.opts.Authorizer == nil {
		return nil, errNoAuthorizer
	}
	if err := c.session.authorizeCluster(acl.Alter); err != nil {
		return nil, err
	}
	if n == 0 {
		return nil, nil
	}
	return c.submit(c.ctx, cmd)
}

// optional makes a nullable string valid UTF-8, as text does for a plain string. It preserves nil.
func optional(s *string) *string {
	if s == nil {
		return nil
	}
	return new(text(*s))
}
