package broker

import (
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/security/acl"
)

// DescribeClientQuotas (key 48), versions 0 and 1, at any broker: the configured quotas (KIP-546). An entity
// matches if it has every entity type in the filter and, with Strict, no other.
//   - 1: flexible.
func (b *Broker) describeClientQuotas(c *call, req *kmsg.DescribeClientQuotasRequest) kmsg.Response {
	resp := kmsg.NewPtrDescribeClientQuotasResponse()
	if err := c.session.authorizeCluster(acl.DescribeConfigs); err != nil {
		resp.ErrorCode, resp.ErrorMessage = code(err), message(err)
		return resp
	}
	filter, err := newQuotaFilter(req.Components)
	if err != nil {
		resp.ErrorCode, resp.ErrorMessage = err.Code, &err.Message
		return resp
	}
	resp.Entries = []kmsg.DescribeClientQuotasResponseEntry{}
	for _, q := range b.ctl.Image().ClientQuotas() {
		parts := quotaParts(q.Entity)
		if !filter.matches(parts, req.Strict) {
			continue
		}
		e := kmsg.NewDescribeClientQuotasResponseEntry()
		for _, part := range parts {
			entity := kmsg.NewDescribeClientQuotasResponseEntryEntity()
			entity.Type, entity.Name = part.kind, orNull(part.name, part.name == "")
			e.Entity = append(e.Entity, entity)
		}
		for _, key := range slices.Sorted(maps.Keys(q.Values)) {
			value := kmsg.NewDescribeClientQuotasResponseEntryValue()
			value.Key, value.Value = key, q.Values[key]
			e.Values = append(e.Values, value)
		}
		resp.Entries = append(resp.Entries, e)
	}
	return resp
}

// Kafka's names for the entity types.
const (
	quotaOfUser     = "user"
	quotaOfClientID = "client-id"
	quotaOfIP       = "ip"
)

// quotaPart is one component of an entity. An empty name means the default entity.
type quotaPart struct{ kind, name string }

func quotaParts(e metadata.QuotaEntity) []quotaPart {
	var parts []quotaPart
	add := func(kind string, n metadata.QuotaName) {
		if n.Set {
			parts = append(parts, quotaPart{kind, n.Name})
		}
	}
	add(quotaOfUser, e.User)
	add(quotaOfClientID, e.ClientID)
	add(quotaOfIP, e.IP)
	return parts
}

// quotaFilter maps an entity type to the name that an entity must have. A nil name matches any name.
type quotaFilter map[string]*string

func newQuotaFilter(components []kmsg.DescribeClientQuotasRequestComponent) (quotaFilter, *metadata.Error) {
	const exact, byDefault, anyName = 0, 1, 2
	f := quotaFilter{}
	for _, c := range components {
		switch c.EntityType {
		case quotaOfUser, quotaOfClientID, quotaOfIP:
		case "":
			return nil, metadata.Errorf(codeInvalidRequest, "a filter component has no entity type")
		default:
			return nil, metadata.Errorf(codeUnsupportedVersion, "unsupported quota entity type %q; use user, client-id or ip", c.EntityType)
		}
		if _, twice := f[c.EntityType]; twice {
			return nil, metadata.Errorf(codeInvalidRequest, "duplicate entity type %s in the filter", c.EntityType)
		}
		if (c.MatchType == exact) != (c.Match != nil) {
			return nil, metadata.Errorf(codeInvalidRequest, "a filter component must have a name for an exact match, and no name for other match types")
		}
		switch c.MatchType {
		case exact:
			f[c.EntityType] = c.Match
		case byDefault:
			f[c.EntityType] = new(string)
		case anyName:
			f[c.EntityType] = nil
		default:
			return nil, metadata.Errorf(codeInvalidRequest, "unknown match type %d", int8(c.MatchType))
		}
	}
	if _, ip := f[quotaOfIP]; ip && len(f) > 1 {
		return nil, metadata.Errorf(codeInvalidRequest, "a filter cannot combine ip with user or client-id")
	}
	return f, nil
}

func (f quotaFilter) matches(parts []quotaPart, strict bool) bool {
	matched := 0
	for _, part := range parts {
		want, named := f[part.kind]
		if named && want != nil && *want != part.name {
			return false
		}
		if named {
			matched++
		}
	}
	return matched == len(f) && (!strict || matched == len(parts))
}
