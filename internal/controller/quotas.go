package controller

import (
	"unicode/utf8"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	metadatav1 "github.com/chronik-stream/chronik/proto/metadata/v1"
)

// maxQuotaName is the maximum length in bytes of a user name, client id or IP address with a quota.
const maxQuotaName = 1 << 10

// alterClientQuotas changes the quotas of entities, each with its own result. Setting a value twice is harmless,
// so the response is not stored.
func (d *decision) alterClientQuotas(c *clusterv1.AlterClientQuotas) (*clusterv1.Answer, *metadata.Error) {
	if err := d.img.RequireFeature("client quotas", metadata.MetadataVersion, metadata.LevelQuotas); err != nil {
		return nil, err
	}
	response := &clusterv1.AlterClientQuotasAnswer{}
	for _, e := range c.GetEntries() {
		result := &clusterv1.AlterClientQuotasAnswer_Result{}
		rec, err := d.alterQuotas(e)
		switch {
		case err != nil:
			result.Code, result.Message = int32(err.Code), err.Message
		case rec != nil && !c.GetValidateOnly():
			d.emitAndApply(rec) // apply now, so that Limits.Resources includes it when the next entity is checked
		}
		response.Results = append(response.Results, result)
	}
	return &clusterv1.Answer{Kind: &clusterv1.Answer_AlterClientQuotas{AlterClientQuotas: response}}, nil
}

// alterQuotas returns the record that changes the quotas of an entity; nil if nothing changes.
func (d *decision) alterQuotas(e *clusterv1.AlterClientQuotas_Entry) (*metadatav1.Record, *metadata.Error) {
	if err := checkQuotaEntity(e.GetEntity()); err != nil {
		return nil, err
	}
	entity := metadata.NewQuotaEntity(e.GetEntity())
	current := d.img.ClientQuota(entity)
	if current == nil {
		current = &metadata.ClientQuota{}
	}
	seen, changes := map[string]bool{}, map[string]*float64{}
	for _, c := range e.GetChanges() {
		key := c.GetKey()
		if seen[key] {
			return nil, metadata.Errorf(metadata.CodeInvalidRequest, "duplicate quota %s for the same entity in the request", key)
		}
		seen[key] = true
		old, set := current.Values[key]
		if c.Value == nil {
			if set {
				changes[key] = nil
			}
			continue
		}
		if err := config.CheckQuota(key, c.GetValue(), entity.IP.Set); err != nil {
			return nil, metadata.Errorf(metadata.CodeInvalidRequest, "%s", err)
		}
		if !set || old != c.GetValue() {
			changes[key] = c.Value
		}
	}
	if len(changes) == 0 {
		return nil, nil
	}
	if len(current.Values) == 0 && len(d.img.ClientQuotas()) >= d.env.Limits.Resources {
		return nil, metadata.Errorf(metadata.CodePolicyViolation,
			"the limit of %d users, client ids and IP addresses with quotas is reached; delete some quotas, or set a default quota", d.env.Limits.Resources)
	}
	return metadata.ClientQuotaRecord(entity, changes), nil
}

// checkQuotaEntity returns an error if an entity cannot have quotas.
func checkQuotaEntity(e *clusterv1.QuotaEntity) *metadata.Error {
	invalid := func(format string, args ...any) *metadata.Error {
		return metadata.Errorf(metadata.CodeInvalidRequest, format, args...)
	}
	if e == nil || e.User == nil && e.ClientId == nil && e.Ip == nil {
		return invalid("the quota entity is empty; specify a user, a client id, both, or an IP address")
	}
	if e.Ip != nil && (e.User != nil || e.ClientId != nil) {
		return invalid("a quota entity cannot combine an IP address with a user or client id")
	}
	for _, name := range []string{e.GetUser(), e.GetClientId(), e.GetIp()} {
		if len(name) > maxQuotaName {
			return invalid("a quota entity name may have at most %d bytes, but this one has %d", maxQuotaName, len(name))
		}
		if !utf8.ValidString(name) {
			return invalid("the name %q is not valid UTF-8", name)
		}
	}
	return nil
}
