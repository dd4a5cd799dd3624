package broker

import (
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/config"
	decisions "github.com/chronik-stream/chronik/internal/controller"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/logging"
	"github.com/chronik-stream/chronik/internal/security/acl"
)

// Configs is this node's configuration, as the configuration APIs read and validate it. config.Live implements
// it.
type Configs interface {
	// Config returns the effective settings.
	Config() *config.Config
	// DescribeTopic, DescribeGroup and DescribeBroker list every property with its effective value. The
	// overrides of a topic or group take precedence over the broker's settings.
	DescribeTopic(overrides map[string]string, replicationFactor int) []config.Entry
	DescribeGroup(overrides map[string]string) []config.Entry
	DescribeBroker() []config.Entry
	// CheckBroker returns an error if this broker could not run with these dynamic settings.
	CheckBroker(config.Dynamic) error
	// CheckGroup returns an error if a group's settings are outside the range that this broker allows.
	CheckGroup(settings map[string]string) error
}

var _ Configs = (*config.Live)(nil)

const (
	// maxDescribed is the approximate size limit of one response. A 1 MiB request can name 100,000 resources, and
	// each description may take 100 KB.
	maxDescribed = 64 << 20
	// skippedPropertyBytes is the size that is charged against maxDescribed for each property that the request
	// filters out. Examining a property costs as much CPU time as encoding this many bytes.
	skippedPropertyBytes = 64
)

var errDescribed = metadata.Errorf(codePolicyViolation, "the response would exceed %d bytes; request fewer resources at a time", maxDescribed)

// DescribeConfigs (key 32), versions 1 to 4, at any broker. A request for one broker's configuration or loggers
// must go to that broker. A null or empty list of names selects every property, and unknown names are omitted.
//   - 1: sources and synonyms (KIP-226).
//   - 2: unchanged.
//   - 3: types and documentation (KIP-569).
//   - 4: flexible.
//
// An empty broker name means the cluster-wide defaults, which list only the properties that were set.
func (b *Broker) describeConfigs(c *call, req *kmsg.DescribeConfigsRequest) kmsg.Response {
	if len(req.Resources) > fewTopics { // limit concurrency, because each resource's description may take 100 KB
		if !c.awaitPlace() {
			return nil
		}
		defer b.largeResponses.Give(1)
	}
	resp := kmsg.NewPtrDescribeConfigsResponse()
	img, size := b.ctl.Image(), 0
	for i := range req.Resources {
		r := &req.Resources[i]
		d := kmsg.NewDescribeConfigsResponseResource()
		d.ResourceType, d.ResourceName, d.Configs = r.ResourceType, text(r.ResourceName), []kmsg.DescribeConfigsResponseResourceConfig{}
		if err := c.session.authorizeConfigs(acl.DescribeConfigs, config.Kind(r.ResourceType), r.ResourceName); err != nil {
			d.ErrorCode, d.ErrorMessage = code(err), message(err)
			resp.Resources = append(resp.Resources, d)
			continue
		}
		var entries []config.Entry
		err := errDescribed
		if size < maxDescribed {
			entries, err = b.describeResource(img, config.Kind(r.ResourceType), r.ResourceName)
		}
		if err != nil {
			d.ErrorCode, d.ErrorMessage = err.Code, &err.Message
		}
		for j := range entries {
			e := &entries[j]
			if len(r.ConfigNames) == 0 || slices.Contains(r.ConfigNames, e.Property.Name) {
				d.Configs = append(d.Configs, describedConfig(e, req))
				size += describedSize(&d.Configs[len(d.Configs)-1])
			} else {
				size += skippedPropertyBytes
			}
		}
		resp.Resources = append(resp.Resources, d)
	}
	return resp
}

// describeResource lists the properties of a resource.
func (b *Broker) describeResource(img *metadata.Image, kind config.Kind, name string) ([]config.Entry, *metadata.Error) {
	own := img.Config(metadata.ResourceType(kind), name)
	switch kind {
	case config.KindTopic:
		if err := decisions.CheckTopicName(name); err != nil {
			return nil, err
		}
		t := img.TopicByName(name)
		if t == nil {
			return nil, metadata.Errorf(codeUnknownTopicOrPartition, "topic %q does not exist", name)
		}
		p := t.Partitions[0]
		return b.opts.Configs.DescribeTopic(own, len(p.Replicas)-len(p.Adding)), nil
	case config.KindBroker:
		if name == "" {
			return config.DescribeClusterDefault(own), nil
		}
		if err := b.isThisBroker(name); err != nil {
			return nil, err
		}
		return b.opts.Configs.DescribeBroker(), nil
	case config.KindBrokerLogger:
		if err := b.isThisBroker(name); err != nil {
			return nil, err
		}
		return describeLoggers(b.opts.Loggers), nil
	case config.KindGroup, config.KindClientMetrics:
		if name == "" {
			return nil, metadata.Errorf(codeInvalidRequest, "a %s resource requires a name; there is no default configuration for this type", kind)
		}
		if kind == config.KindGroup {
			return b.opts.Configs.DescribeGroup(own), nil
		}
		return config.DescribeClientMetrics(own), nil
	default:
		return nil, metadata.Errorf(codeInvalidRequest, "resource type %d has no configuration", int8(kind))
	}
}

// isThisBroker returns an error if name identifies another broker, because each broker knows only its own
// configuration.
func (b *Broker) isThisBroker(name string) *metadata.Error {
	if own := strconv.Itoa(int(b.opts.NodeID)); name != own {
		return metadata.Errorf(codeInvalidRequest, "this is broker %s, not %q; send requests that describe or alter a broker's configuration "+
			"to that broker", own, name)
	}
	return nil
}

// describeLoggers shows each logger as a property whose value is its level.
func describeLoggers(l *logging.Loggers) []config.Entry {
	var entries []config.Entry
	for _, lv := range l.Levels() {
		entries = append(entries, config.Entry{
			Property: &config.Property{Name: lv.Logger, Type: config.String}, Value: lv.Level, Source: config.SourceBrokerLogger,
		})
	}
	return entries
}

func describedConfig(e *config.Entry, req *kmsg.DescribeConfigsRequest) kmsg.DescribeConfigsResponseResourceConfig {
	c := kmsg.NewDescribeConfigsResponseResourceConfig()
	c.Name, c.ReadOnly, c.IsSensitive = e.Property.Name, e.ReadOnly, e.Property.Sensitive()
	c.Source, c.ConfigType = kmsg.ConfigSource(e.Source), kmsg.ConfigType(e.Property.Type)
	c.IsDefault = e.Source == config.SourceDefault
	c.Value = orNull(e.Value, e.Null)
	c.ConfigSynonyms = []kmsg.DescribeConfigsResponseResourceConfigConfigSynonym{}
	if req.IncludeSynonyms {
		for _, s := range e.Synonyms {
			synonym := kmsg.NewDescribeConfigsResponseResourceConfigConfigSynonym()
			synonym.Name, synonym.Value, synonym.Source = s.Name, orNull(s.Value, s.Null), kmsg.ConfigSource(s.Source)
			c.ConfigSynonyms = append(c.ConfigSynonyms, synonym)
		}
	}
	if req.IncludeDocumentation {
		c.Documentation = kmsg.StringPtr(e.Property.Documentation())
	}
	return c
}

// describedSize returns about how many bytes an entry takes in the response.
func describedSize(c *kmsg.DescribeConfigsResponseResourceConfig) int {
	length := func(s *string) int {
		if s == nil {
			return 0
		}
		return len(*s)
	}
	n := 24 + len(c.Name) + length(c.Value) + length(c.Documentation)
	for i := range c.ConfigSynonyms {
		n += 8 + len(c.ConfigSynonyms[i].Name) + length(c.ConfigSynonyms[i].Value)
	}
	return n
}
