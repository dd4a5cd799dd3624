package config

import (
	"fmt"
	"slices"
	"strings"
	"sync"
)

// tables is the one table of properties with its look-ups.
type tables struct {
	broker []*Property          // in the order of the reference
	named  map[string]*Property // broker properties by name
	env    map[string]*Property // broker properties by environment variable
	topics []*Property          // in name order
	topic  map[string]*Property // topic properties by name

	describe  []*Property          // broker, and then the properties with Instead
	described map[string]*Property // by name

	groups  []*Property // in name order
	group   map[string]*Property
	metrics []*Property // of client metrics, in name order
	metric  map[string]*Property

	quotas, addressQuotas []*Property // in name order
}

// sections are the broker properties by subject, in the order of the reference: those that people set come first.
var sections = []struct {
	title string
	rows  func() []Property
}{
	{"Node", concat(nodeProperties, raftAddressProperties, membershipProperties, importProperties)},
	{"Listeners", listenerProperties},
	{"TLS", concat(tlsProperties, nodeTLSProperties)},
	{"SASL authentication", saslProperties},
	{"Authorization", rightsProperties},
	{"Topic creation", creationProperties},
	{"Retention", retentionProperties},
	{"Tiered storage", concat(storeProperties, uploadProperties, remoteReadProperties)},
	{"Zone relay", relayProperties},
	{"Backup", backupProperties},
	{"Cluster restore", concat(restoreProperties, restoreAccessProperties)},
	{"Cluster mirroring", mirrorProperties},
	{"Records", recordProperties},
	{"Clients", concat(memoryProperties, clientProperties)},
	{"Consumer groups", concat(coordinatorProperties, consumerGroupProperties, streamsGroupProperties)},
	{"Share groups", concat(shareGroupProperties, shareCoordinatorProperties)},
	{"Transactions", transactionProperties},
	{"Schema registry", registryProperties},
	{"Segments and flushes", segmentProperties},
	{"Compaction", cleanerProperties},
	{"Replicas", concat(replicaProperties, replicationProperties)},
	{"Raft and cluster membership", concat(clusterProperties, sessionProperties)},
	{"Client telemetry", telemetryProperties},
	{"Quota windows", windowProperties},
	{"Limits for group configurations", groupBoundProperties},
	{"Ignored properties", ignoredProperties},
}

// concat joins the parts of a section.
func concat(parts ...func() []Property) func() []Property {
	return func() (rows []Property) {
		for _, part := range parts {
			rows = append(rows, part()...)
		}
		return rows
	}
}

// table builds the table once; it never changes afterwards.
var table = sync.OnceValue(func() *tables {
	t := &tables{named: map[string]*Property{}, env: map[string]*Property{}}
	for _, section := range sections {
		rows := section.rows()
		for i := range rows {
			p := &rows[i]
			t.broker = append(t.broker, p)
			t.named[p.Name] = p
			t.env[p.EnvName()] = p
		}
	}
	shown, _ := index(derivedProperties())
	t.describe = append(slices.Clone(t.broker), shown...)
	t.described = map[string]*Property{}
	for _, p := range t.describe {
		t.described[p.Name] = p
	}
	t.topics, t.topic = index(topicProperties())
	for _, p := range t.topics {
		p.Change = PerTopic
		if p.Default == "" && len(p.Synonyms) > 0 {
			p.Default = t.synonymDefault(p)
		}
	}
	t.groups, t.group = index(groupProperties())
	t.metrics, t.metric = index(metricsProperties())
	t.quotas, _ = index(quotaProperties())
	t.addressQuotas, _ = index(addressQuotaProperties())
	return t
})

// index returns rows in name order and by name.
func index(rows []Property) (sorted []*Property, named map[string]*Property) {
	named = map[string]*Property{}
	for i := range rows {
		sorted = append(sorted, &rows[i])
		named[rows[i].Name] = &rows[i]
	}
	slices.SortFunc(sorted, func(a, b *Property) int { return strings.Compare(a.Name, b.Name) })
	return sorted, named
}

// synonymDefault returns a topic property's default in its own unit: that of the first broker
// property it follows which has one.
func (t *tables) synonymDefault(p *Property) string {
	for _, name := range p.Synonyms {
		b := t.named[name]
		if b == nil || b.Default == "" {
			continue
		}
		if b.unit() == p.unit() {
			return b.Default
		}
		v, err := b.parse(b.Default)
		if n, ok := v.(int64); ok && err == nil {
			return fmt.Sprint(n * int64(b.unit()/p.unit()))
		}
	}
	return ""
}

func names(properties []*Property) []string {
	list := make([]string, 0, len(properties))
	for _, p := range properties {
		list = append(list, p.Name)
	}
	return list
}

// Properties lists every broker property in the order of the reference.
func Properties() []*Property { return slices.Clone(table().broker) }

// Lookup returns the broker property of a name, nil if there is none. The name may be for one listener.
func Lookup(name string) *Property {
	if p := table().named[name]; p != nil {
		return p
	}
	return scoped(name)
}
