package translate

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/kafkadata"
	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/security/acl"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

func (t *translator) acls() {
	for _, id := range slices.SortedFunc(maps.Keys(t.from.ACLs), func(a, b kraft.UUID) int { return bytes.Compare(a[:], b[:]) }) {
		from := t.from.ACLs[id]
		binding := metadata.ACLOf(&clusterv1.Acl{
			ResourceType: int32(from.ResourceType), PatternType: int32(from.PatternType), Name: from.ResourceName,
			Principal: from.Principal, Host: from.Host, Operation: int32(from.Operation), Permission: int32(from.PermissionType),
		})
		subject := "ACL " + binding.String()
		if err := binding.Check(); err != nil {
			t.block(subject, err.Error(), aclRemedy(binding))
			continue
		}
		if kraft.MatchingHost(from.Host) != from.Host {
			t.add(kafkadata.Changed, subject, "it takes effect, whereas Kafka matches no client with this spelling of the address; "+
				"delete it to keep Kafka's behavior")
		}
		if kraft.DependsOnZone(from.Host) {
			t.add(kafkadata.Changed, subject, "it takes effect on all network interfaces, whereas Kafka also compares the IPv6 zone")
		}
		if strings.Contains(from.Host, "/") && t.from.Features[metadata.MetadataVersion] < levelNetworkACLs {
			t.add(kafkadata.Changed, subject, "it takes effect, whereas Kafka matches no client with a network before release 4.4; "+
				"delete it to keep that behavior")
		}
		t.emit(subject, metadata.ACLRecord(binding))
	}
	t.keep("ACLs", len(t.from.ACLs))
}

// aclRemedy returns how to delete an ACL. Older Kafka releases accept a principal without a type from the Admin API. The import
// cannot drop such an ACL, because allow.everyone.if.no.acl.found could then open its resource.
func aclRemedy(binding acl.Binding) string {
	if binding.Resource == acl.Cluster && (binding.Name != acl.ClusterName || binding.Pattern != acl.Literal) { // as ZooKeeper can store
		return "kafka-acls cannot select this resource, so delete the ACL with the Admin API"
	}
	if strings.Contains(binding.Principal, ":") {
		return "delete it in Kafka with kafka-acls --remove"
	}
	return "kafka-acls rejects this principal, so delete the ACL with the Admin API; or run kafka-acls --remove without a principal, " +
		"which deletes all ACLs of the resource, and create the others again"
}

func (t *translator) quotas() {
	kept := 0
	for _, key := range sortedKeys(t.from.Quotas) {
		from := t.from.Quotas[key]
		entity, subject, err := quotaEntity(from.Entity)
		if why := unusedQuota(from, entity); why != "" {
			t.add(kafkadata.Dropped, subject, "%s=%s has no effect in Kafka, because %s", from.Key, strconv.FormatFloat(from.Value, 'f', -1, 64), why)
			continue
		}
		if err = cmp.Or(err, config.CheckQuota(from.Key, from.Value, entity.IP.Set)); err != nil {
			t.block(subject, err.Error(), deleteSetting)
			continue
		}
		t.emit(subject, metadata.ClientQuotaRecord(entity, map[string]*float64{from.Key: &from.Value}))
		kept++
	}
	t.keep("client quotas", kept)
}

func quotaEntity(parts []kraft.QuotaEntity) (entity metadata.QuotaEntity, subject string, err error) {
	fields := map[string]*metadata.QuotaName{"user": &entity.User, "client-id": &entity.ClientID, "ip": &entity.IP}
	var names []string
	for _, part := range parts {
		name, label := metadata.QuotaName{Set: true}, "(default)"
		if part.EntityName != nil {
			name.Name, label = *part.EntityName, fmt.Sprintf("%q", *part.EntityName)
		}
		names = append(names, part.EntityType+" "+label)
		if field := fields[part.EntityType]; field != nil {
			*field = name
		} else {
			err = fmt.Errorf("the entity type %q is unknown", part.EntityType)
		}
	}
	return entity, "quota of " + strings.Join(names, ", "), err
}

func (t *translator) users() {
	byName := func(a, b kraft.UserScramCredential) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Mechanism, b.Mechanism))
	}
	for _, from := range slices.SortedFunc(maps.Values(t.from.Credentials), byName) {
		credential := metadata.ScramCredential{
			User: from.Name, Mechanism: metadata.ScramMechanism(from.Mechanism),
			Salt: from.Salt, StoredKey: from.StoredKey, ServerKey: from.ServerKey, Iterations: from.Iterations,
		}
		t.emit("user "+from.Name, credential.Record())
	}
	t.keep("SCRAM credentials", len(t.from.Credentials))
}
