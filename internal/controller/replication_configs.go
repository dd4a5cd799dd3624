package controller

import (
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	metadatav1 "github.com/chronik-stream/chronik/proto/metadata/v1"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/metadata"
)

// These settings determine which replicas may lead. From metadata.LevelReplication on, the controller and the
// partition leaders read them from the same image, so that they always agree on which replicas have every
// committed record.
const (
	minISRConfig  = "min.insync.replicas"
	uncleanConfig = "unclean.leader.election.enable"
)

func decidesLeaders(name string) bool { return name == minISRConfig || name == uncleanConfig }

func (d *decision) uncleanElection(t *metadata.Topic) bool {
	v, ok := t.Configs[uncleanConfig]
	switch {
	case ok:
	case !d.img.Replicates():
		return d.env.UncleanElection
	default:
		v = d.img.Config(metadata.ResourceBroker, "")[uncleanConfig]
	}
	return strings.EqualFold(strings.TrimSpace(v), "true")
}

// recordSettings makes this node's static min ISR and unclean election settings the cluster-wide defaults,
// unless defaults exist. It removes per-broker values of both.
func (d *decision) recordSettings() {
	before := d.img.Config(metadata.ResourceBroker, "")
	after := map[string]string{}
	if d.env.MinInsyncReplicas > 0 {
		after[minISRConfig] = strconv.Itoa(int(d.env.MinInsyncReplicas))
	}
	if d.env.UncleanElection {
		after[uncleanConfig] = "true"
	}
	maps.Copy(after, before)
	recs := []*metadatav1.Record{changedSettings(config.KindBroker, "", before, after)}
	for _, r := range d.img.Resources() {
		if r.Type == metadata.ResourceBroker && r.Name != "" {
			after := maps.Clone(r.Configs)
			maps.DeleteFunc(after, func(name, _ string) bool { return decidesLeaders(name) })
			recs = append(recs, changedSettings(config.KindBroker, r.Name, r.Configs, after))
		}
	}
	d.emitAndApply(slices.DeleteFunc(recs, func(r *metadatav1.Record) bool { return r == nil })...)
}

// checkShared protects the settings that must be the same on all brokers: the min ISR, unclean leader election
// and automatic balancing. It rejects a per-broker value, as Kafka does for the min ISR. It also rejects a
// non-incremental AlterConfigs that omits an existing cluster-wide min ISR: that API replaces all settings, so
// a client that changes another setting would remove the min ISR by accident.
func (d *decision) checkShared(kind config.Kind, r *clusterv1.AlterConfigs_Resource) *metadata.Error {
	if kind != config.KindBroker || !d.img.Replicates() {
		return nil
	}
	if r.GetName() == "" {
		_, set := d.img.Config(metadata.ResourceBroker, "")[minISRConfig]
		if set && r.GetReplace() && !slices.ContainsFunc(r.GetChanges(), func(c *clusterv1.AlterConfigs_Change) bool { return c.GetName() == minISRConfig }) {
			return metadata.Errorf(metadata.CodeInvalidConfig, "the request would remove %s; include it, or use IncrementalAlterConfigs", minISRConfig)
		}
		return nil
	}
	for _, c := range r.GetChanges() {
		if (decidesLeaders(c.GetName()) || c.GetName() == autoBalanceConfig) && c.GetOp() != clusterv1.ConfigOp_CONFIG_OP_DELETE {
			return metadata.Errorf(metadata.CodeInvalidConfig, "%s must be the same on all brokers; set it on the topic or as the cluster-wide default", c.GetName())
		}
	}
	return nil
}

// electAfter runs elections for the affected partitions if c changes the min ISR or unclean leader election.
// Once the ISR reaches a lowered min ISR, records are committed without the members of the ELR, so the ELR must
// be emptied no later than the setting changes. A lower min ISR may also let a reassignment complete.
func (d *decision) electAfter(c *metadatav1.Config) {
	decisive := func(e *metadatav1.Config_Entry) bool { return decidesLeaders(e.GetName()) }
	if !d.img.Replicates() || !slices.ContainsFunc(c.GetEntries(), decisive) {
		return
	}
	topics := d.img.Topics()
	if c.GetType() == metadatav1.ConfigType_CONFIG_TYPE_TOPIC {
		topics = func(yield func(*metadata.Topic) bool) { yield(d.img.TopicByName(c.GetName())) }
	}
	from := len(d.records)
	for t := range topics {
		for _, p := range t.Partitions {
			if n := d.ended(t, p); n != nil {
				if !d.change(t, p, n) {
					break
				}
			} else if !d.elect(t, p) {
				break
			}
		}
	}
	// Apply the partition changes, because a later resource of the same command may affect the same partitions.
	d.apply(d.records[from:]...)
}

// alterInParts handles a configuration change that does not fit into one entry. It keeps only the partition
// changes, and leaves the settings for the last entry. That order is safe: shrinking an ELR before the settings
// change is harmless, but afterward it would be too late. If there is no partition change to split off, the
// command is rejected as too large.
func (d *decision) alterInParts(whole *clusterv1.Answer) (*clusterv1.Answer, *metadata.Error) {
	changes := slices.DeleteFunc(slices.Clone(d.records), func(r *metadatav1.Record) bool { return r.GetPartitionChange() == nil })
	switch {
	case len(changes) > 0:
		d.records, d.bytes, d.more = changes, metadata.RecordsSize(changes), true
		return d.ok(), nil
	case d.more:
		return nil, metadata.Errorf(metadata.CodePolicyViolation, "the configuration changes leave no room in the log entry for the "+
			"elections that they cause; change fewer properties per request")
	}
	return whole, nil
}

// storedResponseSize returns an upper bound for the size of the record that stores a response.
func storedResponseSize(a *clusterv1.Answer) int {
	return metadata.RecordSize(metadata.NewResult(&clusterv1.RequestId{Node: math.MaxInt32, Incarnation: make([]byte, 16), Sequence: math.MaxUint64}, a))
}
