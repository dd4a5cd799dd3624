package metadata

import (
	"cmp"
	"encoding/binary"
	"errors"
	"maps"
	"math"
	"slices"

	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	metadatav1 "github.com/chronik-stream/chronik/proto/metadata/v1"
)

// QuotaEntity is the entity that client quotas are for: a user, a client id, a client id of a user, or an IP address.
type QuotaEntity struct {
	User, ClientID, IP QuotaName
}

// QuotaName is a part of a QuotaEntity. The zero value means that the entity does not have this part.
type QuotaName struct {
	Set  bool
	Name string // empty: the default, for entities without a quota of their own
}

// ClientQuota is the quotas of one entity.
type ClientQuota struct {
	Entity QuotaEntity
	// Values are by Kafka's names of the quotas, at least one.
	Values map[string]float64

	hash uint64
}

// NewQuotaEntity reads an entity of a record or a command.
func NewQuotaEntity(m *clusterv1.QuotaEntity) QuotaEntity {
	name := func(s *string) QuotaName {
		if s == nil {
			return QuotaName{}
		}
		return QuotaName{Set: true, Name: *s}
	}
	return QuotaEntity{User: name(m.User), ClientID: name(m.ClientId), IP: name(m.Ip)}
}

// Message returns the entity as a protobuf message, for records and commands.
func (e QuotaEntity) Message() *clusterv1.QuotaEntity {
	name := func(n QuotaName) *string {
		if !n.Set {
			return nil
		}
		return &n.Name
	}
	return &clusterv1.QuotaEntity{User: name(e.User), ClientId: name(e.ClientID), Ip: name(e.IP)}
}

func (e QuotaEntity) compare(o QuotaEntity) int {
	return cmp.Or(e.User.compare(o.User), e.ClientID.compare(o.ClientID), e.IP.compare(o.IP))
}

func (n QuotaName) compare(o QuotaName) int {
	if n.Set != o.Set {
		if o.Set {
			return -1
		}
		return 1
	}
	return cmp.Compare(n.Name, o.Name)
}

// ClientQuotas are all that are set, sorted by entity.
func (i *Image) ClientQuotas() []*ClientQuota { return i.quotas }

// ClientQuota returns the quotas of an entity; nil if it has none.
func (i *Image) ClientQuota(e QuotaEntity) *ClientQuota {
	if n, ok := i.findQuota(e); ok {
		return i.quotas[n]
	}
	return nil
}

func (i *Image) findQuota(e QuotaEntity) (int, bool) {
	return slices.BinarySearchFunc(i.quotas, e, func(q *ClientQuota, e QuotaEntity) int { return q.Entity.compare(e) })
}

// changeQuota changes the quotas of an entity. An entity without quotas is removed.
func (d *Draft) changeQuota(r *metadatav1.ClientQuota) {
	if !d.cloned.quotas {
		d.img.quotas, d.cloned.quotas = slices.Clone(d.img.quotas), true
	}
	d.delta.ClientQuotas = true
	changed := &ClientQuota{Entity: NewQuotaEntity(r.GetEntity()), Values: map[string]float64{}}
	at, found := d.img.findQuota(changed.Entity)
	if found {
		d.img.quotasDigest -= d.img.quotas[at].hash
		maps.Copy(changed.Values, d.img.quotas[at].Values)
		d.img.quotas = slices.Delete(d.img.quotas, at, at+1)
	}
	for _, v := range r.GetValues() {
		d.disown(MirrorEntry{Entity: changed.Entity, Quota: v.GetKey()})
		if v.Value == nil {
			delete(changed.Values, v.GetKey())
		} else {
			changed.Values[v.GetKey()] = v.GetValue()
		}
	}
	if len(changed.Values) == 0 {
		return
	}
	if d.withDigests {
		changed.hash = hashQuota(changed)
		d.img.quotasDigest += changed.hash
	}
	d.img.quotas = slices.Insert(d.img.quotas, at, changed)
}

// ClientQuotaRecord returns the record that sets quotas of an entity, and removes those whose value is nil.
func ClientQuotaRecord(e QuotaEntity, values map[string]*float64) *Record {
	c := &metadatav1.ClientQuota{Entity: e.Message()}
	for _, key := range slices.Sorted(maps.Keys(values)) {
		c.Values = append(c.Values, &clusterv1.QuotaValue{Key: key, Value: values[key]})
	}
	return &Record{Kind: &metadatav1.Record_ClientQuota{ClientQuota: c}}
}

func (q *ClientQuota) record() *Record {
	values := map[string]*float64{}
	for key, v := range q.Values {
		values[key] = &v
	}
	return ClientQuotaRecord(q.Entity, values)
}

func checkQuotaRecord(q *metadatav1.ClientQuota) error {
	for _, v := range q.GetValues() {
		if err := checkText("quota name", v.GetKey()); err != nil {
			return err
		}
	}
	e := q.GetEntity()
	if e == nil || e.User == nil && e.ClientId == nil && e.Ip == nil {
		return errors.New("the quota entity is empty")
	}
	return checkTexts(e.GetUser(), e.GetClientId(), e.GetIp())
}

func hashQuota(q *ClientQuota) uint64 {
	c := make(hashInput, 0, 256)
	c.kind("quota")
	for n, part := range []QuotaName{q.Entity.User, q.Entity.ClientID, q.Entity.IP} {
		if part.Set {
			c.tag(byte(n + 1))
			c.bytes([]byte(part.Name))
		}
	}
	c.list(4, len(q.Values))
	for _, key := range slices.Sorted(maps.Keys(q.Values)) {
		c.bytes([]byte(key))
		c = binary.BigEndian.AppendUint64(c, math.Float64bits(q.Values[key]))
	}
	return c.sum()
}
