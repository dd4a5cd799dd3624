package controller

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	metadatav1 "github.com/chronik-stream/chronik/proto/metadata/v1"
)

const (
	// maxConfigValue is the maximum length of a setting's value in bytes, as in Kafka.
	maxConfigValue = 1<<15 - 1
	// maxResourceName is the longest name of a client metrics subscription or a group with settings.
	maxResourceName = 249
)

// alterConfigs changes the settings of resources, each with its own result. Append and subtract operate on the
// value in the image, not on the value that the client last saw, so that two clients do not undo each other's
// changes.
func (d *decision) alterConfigs(c *clusterv1.AlterConfigs) (*clusterv1.Answer, *metadata.Error) {
	response := &clusterv1.AlterConfigsAnswer{}
	for _, r := range c.GetResources() {
		result := &clusterv1.AlterConfigsAnswer_Resource{Type: r.GetType(), Name: validUTF8(r.GetName())}
		rec, err := d.alterResource(r)
		if err == nil {
			err = d.checkMirroredProperties(rec.GetConfig())
		}
		switch {
		case err != nil:
			result.Code, result.Message = int32(err.Code), err.Message
		case rec != nil && !c.GetValidateOnly():
			wasTiered := metadata.Tiered(d.img.Config(metadata.ResourceType(r.GetType()), r.GetName()))
			d.rememberCompaction(rec.GetConfig())
			d.emitAndApply(rec) // apply now, so that Limits.Resources includes it when the next resource is checked
			if wasTiered {
				d.dropDisabledTier(r.GetName())
			}
			d.electAfter(rec.GetConfig())
		}
		response.Resources = append(response.Resources, result)
	}
	whole := &clusterv1.Answer{Kind: &clusterv1.Answer_AlterConfigs{AlterConfigs: response}}
	if d.more || d.bytes+storedResponseSize(whole) > d.env.Limits.EntryBytes {
		return d.alterInParts(whole)
	}
	return whole, nil
}

// alterResource returns the record that changes a resource; nil if nothing changes.
func (d *decision) alterResource(r *clusterv1.AlterConfigs_Resource) (*metadatav1.Record, *metadata.Error) {
	kind := config.Kind(r.GetType())
	if int32(kind) != r.GetType() || kind.Properties() == nil {
		return nil, metadata.Errorf(metadata.CodeInvalidRequest, "resource type %d has no stored configuration", r.GetType())
	}
	if err := d.checkResource(kind, r.GetName()); err != nil {
		return nil, err
	}
	if err := d.checkShared(kind, r); err != nil {
		return nil, err
	}
	before := d.img.Config(metadata.ResourceType(kind), r.GetName())
	after, err := AlteredConfigs(before, r)
	if err != nil {
		return nil, err
	}
	if err := d.checkBackup(kind, r.GetName(), before, after); err != nil {
		return nil, err
	}
	if err := d.checkQueueWaits(after); err != nil {
		return nil, err
	}
	if err := d.checkTiering(r.GetName(), before, after); err != nil {
		return nil, err
	}
	if err := d.checkRelay(r.GetName(), before, after); err != nil {
		return nil, err
	}
	if err := d.checkMirrorConfigs(r.GetName(), after); err != nil {
		return nil, err
	}
	if err := d.checkRegistryRetention(r.GetName(), after); err != nil && kind == config.KindTopic {
		return nil, err
	}
	if err := d.checkValidation(r.GetName(), before, after); err != nil {
		return nil, err
	}
	return withReloads(changedSettings(kind, r.GetName(), before, after), kind, r, before), nil
}

// withReloads adds an entry to rec for each keystore or truststore location that the request sets to its
// current value. The entry makes the brokers reload that file. If the request has no such change, withReloads
// returns rec unchanged, even if rec is nil.
func withReloads(rec *metadatav1.Record, kind config.Kind, r *clusterv1.AlterConfigs_Resource, before map[string]string) *metadatav1.Record {
	for _, c := range r.GetChanges() {
		value, set := before[c.GetName()]
		if kind != config.KindBroker || c.GetOp() != clusterv1.ConfigOp_CONFIG_OP_SET || !set || value != c.GetValue() || !kind.Lookup(c.GetName()).Reloads() {
			continue
		}
		if rec == nil {
			rec = &metadatav1.Record{Kind: &metadatav1.Record_Config{Config: &metadatav1.Config{Type: metadatav1.ConfigType(kind), Name: r.GetName()}}}
		}
		entries := &rec.GetConfig().Entries
		*entries = append(*entries, &metadatav1.Config_Entry{Name: c.GetName(), Value: &value})
	}
	return rec
}

// AlteredConfigs returns the settings that result from applying the changes in r to the settings in before. It
// does not modify its arguments.
func AlteredConfigs(before map[string]string, r *clusterv1.AlterConfigs_Resource) (map[string]string, *metadata.Error) {
	kind := config.Kind(r.GetType())
	after := maps.Clone(before)
	if after == nil || r.GetReplace() {
		after = map[string]string{}
	}
	seen := map[string]bool{}
	for _, c := range r.GetChanges() {
		if seen[c.GetName()] {
			return nil, metadata.Errorf(metadata.CodeInvalidRequest, "duplicate property %s for the same %s in the request", c.GetName(), kind)
		}
		seen[c.GetName()] = true
		if err := alterEntry(kind, r.GetName(), after, c); err != nil {
			return nil, err
		}
	}
	if err := kind.CheckTogether(after); err != nil {
		return nil, metadata.Errorf(metadata.CodeInvalidConfig, "%s", err)
	}
	return after, nil
}

// checkResource returns an error if name is invalid for the kind of resource, or names a topic or broker that
// does not exist. It also rejects a group or client metrics subscription that has no settings yet if
// Limits.Resources is reached.
func (d *decision) checkResource(kind config.Kind, name string) *metadata.Error {
	invalid := func(format string, args ...any) *metadata.Error {
		return metadata.Errorf(metadata.CodeInvalidRequest, format, args...)
	}
	switch kind {
	case config.KindTopic:
		if name == "" {
			break
		}
		if err := CheckTopicName(name); err != nil {
			return err
		}
		if d.img.TopicByName(name) == nil {
			return metadata.Errorf(metadata.CodeUnknownTopicOrPartition, "topic %q does not exist", name)
		}
		return nil
	case config.KindBroker:
		if name == "" {
			return nil
		}
		id, err := strconv.ParseInt(name, 10, 32)
		switch {
		case err != nil || strconv.FormatInt(id, 10) != name:
			return invalid("a broker resource name must be a node id, not %q; use an empty name for the cluster-wide default", name)
		case d.img.Broker(int32(id)) == nil:
			return metadata.Errorf(metadata.CodeBrokerIDNotRegistered, "broker %d does not exist", id)
		}
		return nil
	}
	switch {
	case name == "":
		return invalid("a %s resource requires a name; there is no default configuration for this type", kind)
	case len(name) > maxResourceName:
		return invalid("the name of a configured %s may have at most %d bytes, but this one has %d", kind, maxResourceName, len(name))
	case d.img.Config(metadata.ResourceType(kind), name) == nil && len(d.img.Resources()) >= d.env.Limits.Resources:
		return metadata.Errorf(metadata.CodePolicyViolation,
			"the limit of %d groups, subscriptions and brokers with a configuration is reached; delete some configurations", d.env.Limits.Resources)
	}
	return nil
}

// alterEntry applies the change c to the settings in after, which it modifies in place.
func alterEntry(kind config.Kind, resource string, after map[string]string, c *clusterv1.AlterConfigs_Change) *metadata.Error {
	name := c.GetName()
	p := kind.Lookup(name)
	// A property such as listener.name.EXTERNAL.ssl.client.auth has several spellings. Store it only under the
	// canonical name, p.Name, and move a value that is stored under the request's spelling.
	if p != nil && p.Name != name {
		if value, ok := after[name]; ok {
			delete(after, name)
			after[p.Name] = value
		}
		name = p.Name
	}
	if c.GetOp() == clusterv1.ConfigOp_CONFIG_OP_DELETE {
		delete(after, name) // as in Kafka, it is no error if the setting does not exist
		return nil
	}
	if p == nil {
		code := metadata.CodeInvalidConfig
		if kind == config.KindClientMetrics {
			code = metadata.CodeInvalidRequest
		}
		return metadata.Errorf(code, "%s", kind.Unknown(name))
	}
	if kind == config.KindBroker {
		if err := p.ChangeableAt(resource == ""); err != nil {
			return metadata.Errorf(metadata.CodeInvalidRequest, "%s", err)
		}
	}
	value, err := c.GetValue(), error(nil)
	current, set := after[name]
	switch c.GetOp() {
	case clusterv1.ConfigOp_CONFIG_OP_SET:
	case clusterv1.ConfigOp_CONFIG_OP_APPEND:
		value, err = p.Append(current, !set, value)
	case clusterv1.ConfigOp_CONFIG_OP_SUBTRACT:
		value, err = p.Subtract(current, !set, value)
	default:
		return metadata.Errorf(metadata.CodeInvalidRequest, "%s: unknown operation %d", name, int32(c.GetOp())-1)
	}
	if err == nil && len(value) > maxConfigValue {
		err = &config.Error{Name: name, Why: "the value has " + strconv.Itoa(len(value)) + " bytes, but the limit is " + strconv.Itoa(maxConfigValue)}
	}
	if err != nil {
		return metadata.Errorf(metadata.CodeInvalidConfig, "%s", err)
	}
	if err := kind.Check(name, value); err != nil {
		return metadata.Errorf(invalidValueCode(p, value), "%s", err)
	}
	after[name] = kind.Portable(name, value)
	return nil
}

// invalidValueCode returns Kafka's error code for an invalid value of a property.
func invalidValueCode(p *config.Property, value string) int16 {
	_, err := strconv.ParseInt(strings.TrimSpace(value), 10, 32)
	switch {
	// Kafka returns INVALID_REQUEST for a broker property, and for an out-of-range integer in a client metrics
	// subscription.
	case p.Change < config.PerTopic, p.Change == config.PerSubscription && p.Type == config.Int && err == nil:
		return metadata.CodeInvalidRequest
	default:
		return metadata.CodeInvalidConfig
	}
}

// changedSettings returns the record that changes the settings from before to after; nil if they are equal.
func changedSettings(kind config.Kind, resource string, before, after map[string]string) *metadatav1.Record {
	c := &metadatav1.Config{Type: metadatav1.ConfigType(kind), Name: resource}
	for _, name := range slices.Sorted(maps.Keys(before)) {
		if _, stays := after[name]; !stays {
			c.Entries = append(c.Entries, &metadatav1.Config_Entry{Name: name})
		}
	}
	for _, name := range slices.Sorted(maps.Keys(after)) {
		value := after[name]
		if old, set := before[name]; !set || old != value {
			c.Entries = append(c.Entries, &metadatav1.Config_Entry{Name: name, Value: &value})
		}
	}
	if len(c.Entries) == 0 {
		return nil
	}
	return &metadatav1.Record{Kind: &metadatav1.Record_Config{Config: c}}
}
