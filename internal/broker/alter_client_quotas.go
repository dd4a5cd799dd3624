package broker

import (
	"context"
	"net"
	"net/netip"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/security/acl"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// AlterClientQuotas (key 49), versions 0 and 1, at any broker, which forwards it to the controller (KIP-546):
// sets the quotas of users and client ids (KIP-13, 124, 599) and of IP addresses (KIP-612). A success is
// reported once this broker's own metadata has the change.
//   - 1: flexible.
func (b *Broker) alterClientQuotas(c *call, req *kmsg.AlterClientQuotasRequest) kmsg.Response {
	entries := make([]quotaAlteration, len(req.Entries))
	times := map[metadata.QuotaEntity]int{}
	rejected := c.session.authorizeCluster(acl.AlterConfigs)
	for i := range req.Entries {
		if rejected != nil {
			entries[i].err = metadata.Errorf(code(rejected), "%s", rejected)
			continue
		}
		entries[i].read(c.ctx, &req.Entries[i])
		if entries[i].err == nil {
			times[metadata.NewQuotaEntity(entries[i].entry.Entity)]++
		}
	}
	cmd := &clusterv1.AlterClientQuotas{ValidateOnly: req.ValidateOnly}
	var asked []*quotaAlteration
	for i := range entries {
		e := &entries[i]
		if e.err == nil && times[metadata.NewQuotaEntity(e.entry.Entity)] > 1 {
			e.err = metadata.Errorf(codeInvalidRequest, "duplicate quota entity in the request")
		}
		if e.err == nil {
			cmd.Entries, asked = append(cmd.Entries, e.entry), append(asked, e)
		}
	}
	if len(asked) > 0 {
		b.submitQuotas(c, cmd, asked)
	}
	resp := kmsg.NewPtrAlterClientQuotasResponse()
	for i := range entries {
		r := kmsg.NewAlterClientQuotasResponseEntry()
		if err := entries[i].err; err != nil {
			r.ErrorCode, r.ErrorMessage = err.Code, &err.Message
		}
		for _, part := range req.Entries[i].Entity {
			entity := kmsg.NewAlterClientQuotasResponseEntryEntity()
			entity.Type, entity.Name = part.Type, part.Name
			r.Entity = append(r.Entity, entity)
		}
		resp.Entries = append(resp.Entries, r)
	}
	return resp
}

// submitQuotas sends the alterations to the controller, and sets the error of each one that fails.
func (b *Broker) submitQuotas(c *call, cmd *clusterv1.AlterClientQuotas, asked []*quotaAlteration) {
	response, err := c.submit(c.ctx, &clusterv1.Command{Kind: &clusterv1.Command_AlterClientQuotas{AlterClientQuotas: cmd}})
	results := response.GetAlterClientQuotas().GetResults()
	if err == nil && len(results) != len(asked) {
		err = errOtherResponse
	}
	for i, e := range asked {
		switch {
		case err != nil:
			e.err = metadata.Errorf(submitCode(err), "%s", err)
		case results[i].GetCode() != 0:
			e.err = metadata.Errorf(int16(results[i].GetCode()), "%s", results[i].GetMessage())
		}
	}
}

// quotaAlteration is a change to one entity's quotas, and its error if it is rejected.
type quotaAlteration struct {
	entry *clusterv1.AlterClientQuotas_Entry
	err   *metadata.Error
}

func (a *quotaAlteration) read(ctx context.Context, req *kmsg.AlterClientQuotasRequestEntry) {
	a.entry = &clusterv1.AlterClientQuotas_Entry{Entity: &clusterv1.QuotaEntity{}}
	for _, part := range req.Entity {
		to := map[string]**string{quotaOfUser: &a.entry.Entity.User, quotaOfClientID: &a.entry.Entity.ClientId, quotaOfIP: &a.entry.Entity.Ip}[part.Type]
		switch {
		case to == nil:
			a.err = metadata.Errorf(codeInvalidRequest, "unsupported quota entity type %q; use user, client-id or ip", part.Type)
		case *to != nil:
			a.err = metadata.Errorf(codeInvalidRequest, "duplicate entity type %s in one quota entity", part.Type)
		case part.Name == nil:
			*to = new(string) // an empty name represents the default entity
		case *part.Name == "":
			a.err = metadata.Errorf(codeInvalidRequest, "the %s name is empty; use a null name for the default entity", part.Type)
		case !utf8.ValidString(*part.Name):
			a.err = metadata.Errorf(codeInvalidRequest, "the %s name is not valid UTF-8", part.Type)
		default:
			*to = part.Name
		}
	}
	if ip := a.entry.Entity.GetIp(); a.err == nil && ip != "" && !hasAddress(ctx, ip) {
		a.err = metadata.Errorf(codeInvalidRequest, "%q is not an IP address or a resolvable host name", ip)
	}
	for _, op := range req.Ops {
		change := &clusterv1.QuotaValue{Key: text(op.Key)}
		if !op.Remove {
			change.Value = &op.Value
		}
		a.entry.Changes = append(a.entry.Changes, change)
	}
}

func hasAddress(ctx context.Context, host string) bool {
	if _, err := netip.ParseAddr(host); err == nil {
		return true
	}
	_, err := net.DefaultResolver.LookupHost(ctx, host)
	return err == nil
}
