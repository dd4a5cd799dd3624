package metasync

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/mirror"
	"github.com/chronik-stream/chronik/internal/mirror/source"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// batchSize bounds the topics or groups in one request to the source.
const batchSize = 500

var errOmitted = errors.New("the source has omitted it from its response")

// call sends a request to the source. With an error, the response has the parts of the brokers that responded, or is nil.
func call[R kmsg.Response](ctx context.Context, to kmsg.Requestor, req kmsg.Request) (R, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	resp, err := to.Request(ctx, req)
	typed, _ := resp.(R)
	return typed, source.Explain(err)
}

func codeError(code int16) error { return source.Explain(kerr.ErrorForCode(code)) }

func (p *pass) readVersions(ctx context.Context) (*kmsg.ApiVersionsResponse, error) {
	req := &kmsg.ApiVersionsRequest{ClientSoftwareName: "chronik", ClientSoftwareVersion: "mirror"}
	resp, err := call[*kmsg.ApiVersionsResponse](ctx, p.client, req)
	if err != nil {
		return nil, err
	}
	return resp, codeError(resp.ErrorCode)
}

func supports(versions *kmsg.ApiVersionsResponse, key kmsg.Key, version int16) bool {
	return slices.ContainsFunc(versions.ApiKeys, func(k kmsg.ApiVersionsResponseApiKey) bool {
		return k.ApiKey == key.Int16() && k.MaxVersion >= version
	})
}

// sourceTopic is a topic in the source's metadata.
type sourceTopic struct {
	id       metadata.ID // zero if the source has no topic IDs
	epochs   []int32     // by partition
	internal bool
	offline  bool // a partition has no leader
	degraded bool // a replica is outside its ISR
	err      error
	// leaderless has the partitions without a leader.
	leaderless map[int32]bool
}

// recreated reports whether the topic is known not to be the origin of t.
func (s *sourceTopic) recreated(t *metadata.Topic) bool {
	known := t.Mirror.GetSourceTopicId()
	return len(known) > 0 && s.id != metadata.ID{} && !bytes.Equal(known, s.id[:])
}

// mayBe reports whether the topic can be the one that had an ID. A missing ID matches any. s may be nil.
func (s *sourceTopic) mayBe(id metadata.ID) bool {
	return s != nil && (s.id == id || s.id == metadata.ID{} || id == metadata.ID{})
}

// feeds reports whether the topic is still the origin of t. s may be nil.
func (s *sourceTopic) feeds(t *metadata.Topic) bool {
	// Without topic IDs, only a lower partition count reveals a new topic here. The fetcher compares the logs.
	return s != nil && s.err == nil && !s.recreated(t) && len(s.epochs) >= len(t.Partitions)
}

// listTopics returns the named topics, or all that the client may describe, and the ID of the cluster that responded.
func listTopics(ctx context.Context, client kmsg.Requestor, names ...string) (_ map[string]*sourceTopic, clusterID string, _ error) {
	req := kmsg.NewPtrMetadataRequest()
	for _, name := range names {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	resp, err := call[*kmsg.MetadataResponse](ctx, client, req)
	if err != nil {
		return nil, "", fmt.Errorf("cannot list the source's topics: %w", err)
	}
	topics := make(map[string]*sourceTopic, len(resp.Topics))
	for _, rt := range resp.Topics {
		t := &sourceTopic{id: rt.TopicID, internal: rt.IsInternal, epochs: make([]int32, len(rt.Partitions)), err: codeError(rt.ErrorCode)}
		t.leaderless = map[int32]bool{}
		for _, rp := range rt.Partitions {
			if rp.Partition < 0 || int(rp.Partition) >= len(t.epochs) {
				t.err = fmt.Errorf("the source reports partition %d among %d partitions", rp.Partition, len(t.epochs))
				break
			}
			t.epochs[rp.Partition], t.offline = max(rp.LeaderEpoch, 0), t.offline || rp.Leader < 0
			if rp.Leader < 0 {
				t.leaderless[rp.Partition] = true
			}
			t.degraded = t.degraded || len(rp.ISR) < len(rp.Replicas)
		}
		topics[text(rt.Topic)] = t
	}
	return topics, text(resp.ClusterID), nil
}

func text(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}

// listTopics returns the topics of the mirror's source. It also vouches for the responses before it: they were about
// the same cluster and the same topics, because IDs are never reused.
func (p *pass) listTopics(ctx context.Context) (map[string]*sourceTopic, error) {
	topics, id, err := listTopics(ctx, p.client)
	if err != nil {
		return nil, err
	}
	return topics, p.checkClusterID(id)
}

// sourceConfig is the translated configuration of a source topic.
type sourceConfig struct {
	values map[string]*string
	notes  []string
	err    error
	// settings are the untranslated properties.
	settings map[string]mirror.Setting
	dynamic  dynamicSettings
}

// readConfigs returns an entry for each name.
func readConfigs(ctx context.Context, client kmsg.Requestor, names []string) (map[string]sourceConfig, error) {
	configs := make(map[string]sourceConfig, len(names))
	for batch := range slices.Chunk(names, batchSize) {
		req := kmsg.NewPtrDescribeConfigsRequest()
		for _, name := range batch {
			configs[name] = sourceConfig{err: errOmitted}
			req.Resources = append(req.Resources, kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: name})
		}
		resp, err := call[*kmsg.DescribeConfigsResponse](ctx, client, req)
		if err != nil {
			return nil, fmt.Errorf("cannot read the source's topic configurations: %w", err)
		}
		for _, r := range resp.Resources {
			configs[r.ResourceName] = translateConfig(r)
		}
	}
	return configs, nil
}

func translateConfig(r kmsg.DescribeConfigsResponseResource) (c sourceConfig) {
	switch c.err = kerr.ErrorForCode(r.ErrorCode); {
	case errors.Is(c.err, kerr.TopicAuthorizationFailed):
		return sourceConfig{err: errors.New("the source denies it; grant DESCRIBE_CONFIGS on the topic")}
	case c.err != nil:
		return c
	}
	settings := map[string]mirror.Setting{}
	c.dynamic = dynamicSettingsOf(r)
	for _, e := range r.Configs {
		origin := mirror.OriginBroker
		if e.Source == kmsg.ConfigSourceDynamicTopicConfig {
			origin = mirror.OriginTopic
		} else if e.Source == kmsg.ConfigSourceDefaultConfig || e.IsDefault {
			origin = mirror.OriginDefault
		}
		if e.Value != nil {
			settings[e.Name] = mirror.Setting{Value: *e.Value, Origin: origin}
		}
	}
	c.values, c.notes = mirror.Configs(settings)
	c.settings = settings
	return c
}

// message returns the topic in the form of a command.
func (s *sourceTopic) message(name string, configs map[string]*string) *clusterv1.MirrorSourceTopic {
	m := &clusterv1.MirrorSourceTopic{Name: name, LeaderEpochs: s.epochs}
	if s.id != (metadata.ID{}) {
		m.SourceTopicId = s.id[:]
	}
	for _, property := range slices.Sorted(maps.Keys(configs)) {
		m.Configs = append(m.Configs, &clusterv1.MirrorSourceTopic_Config{Name: property, Value: configs[property]})
	}
	return m
}

// DescribeTopic returns a source topic with the properties that a mirror keeps copying.
func DescribeTopic(ctx context.Context, client *source.Client, name string) (*clusterv1.MirrorSourceTopic, error) {
	return describeTopic(ctx, client, name, func(c sourceConfig) map[string]*string { return c.values })
}

// DescribeNewTopic returns a source topic as a mirror would create it in a cluster.
func DescribeNewTopic(ctx context.Context, client *source.Client, img *metadata.Image, name string) (*clusterv1.MirrorSourceTopic, error) {
	return describeTopic(ctx, client, name, func(c sourceConfig) map[string]*string { return c.initialValues(img) })
}

func describeTopic(ctx context.Context, client *source.Client, name string, values func(sourceConfig) map[string]*string,
) (*clusterv1.MirrorSourceTopic, error) {
	topics, _, err := listTopics(ctx, client, name)
	if err != nil {
		return nil, err
	}
	t := cmp.Or(topics[name], &sourceTopic{err: errOmitted})
	if t.err != nil {
		return nil, fmt.Errorf("cannot describe the source's topic %q: %w", name, t.err)
	}
	configs, err := readConfigs(ctx, client, []string{name})
	if err != nil {
		return nil, err
	}
	if err := configs[name].err; err != nil {
		return nil, fmt.Errorf("cannot read the configuration of the source's topic %q: %w", name, err)
	}
	return t.message(name, values(configs[name])), nil
}

// sourceEnds are the ends of a source topic's partitions.
type sourceEnds struct {
	mirror.Ends
	err    error
	unread map[int32]bool // see availableParts
}

func (e *sourceEnds) partial() bool { return len(e.unread) > 0 }

// readEnds returns an entry for each topic.
func (p *pass) readEnds(ctx context.Context, topics []*metadata.Topic, listed map[string]*sourceTopic) map[string]*sourceEnds {
	return p.readOffsets(ctx, topics, listed, timestampLatest)
}

// The timestamps with which ListOffsets requests the high watermark and the log start offset.
const (
	timestampLatest   = -1
	timestampEarliest = -2
)

func (p *pass) readOffsets(ctx context.Context, topics []*metadata.Topic, listed map[string]*sourceTopic, timestamp int64) map[string]*sourceEnds {
	return p.readOffsetsAt(ctx, topics, listed, func(*metadata.Topic, int) int64 { return timestamp })
}

// availableParts returns a listing with which readOffsets also reads the topics in which only some partitions have a leader.
// The other partitions get offset 0.
func availableParts(listed map[string]*sourceTopic) map[string]*sourceTopic {
	available := maps.Clone(listed)
	for name, s := range listed {
		if s.offline && len(s.leaderless) < len(s.epochs) {
			part := *s
			part.offline = false
			available[name] = &part
		}
	}
	return available
}

func (p *pass) readOffsetsAt(ctx context.Context, topics []*metadata.Topic, listed map[string]*sourceTopic,
	timestamp func(t *metadata.Topic, partition int) int64,
) map[string]*sourceEnds {
	ends, req := map[string]*sourceEnds{}, kmsg.NewPtrListOffsetsRequest()
	for _, t := range topics {
		switch s := listed[t.Name]; {
		case s == nil:
			ends[t.Name] = &sourceEnds{err: errors.New("the source does not list the topic")}
		case s.err != nil || s.offline: // the client would retry, and delay the other topics
			ends[t.Name] = &sourceEnds{err: cmp.Or(s.err, errors.New("a partition has no leader"))}
		default:
			ends[t.Name] = &sourceEnds{Ends: make(mirror.Ends, len(s.epochs)), unread: s.leaderless}
			rt := kmsg.ListOffsetsRequestTopic{Topic: t.Name}
			for i, epoch := range s.epochs {
				if s.leaderless[int32(i)] {
					ends[t.Name].Ends[i] = &clusterv1.MirrorPoint{LeaderEpoch: epoch}
					continue
				}
				rp := kmsg.NewListOffsetsRequestTopicPartition()
				rp.Partition, rp.Timestamp = int32(i), timestamp(t, i)
				rt.Partitions = append(rt.Partitions, rp)
			}
			req.Topics = append(req.Topics, rt)
		}
	}
	if len(req.Topics) == 0 {
		return ends
	}
	resp, err := call[*kmsg.ListOffsetsResponse](ctx, p.client, req)
	for _, rt := range cmp.Or(resp, &kmsg.ListOffsetsResponse{}).Topics {
		for _, rp := range rt.Partitions {
			if e, i := ends[rt.Topic], int(rp.Partition); e != nil && i >= 0 && i < len(e.Ends) {
				e.err = cmp.Or(e.err, codeError(rp.ErrorCode))
				e.Ends[i] = &clusterv1.MirrorPoint{Offset: rp.Offset, LeaderEpoch: max(rp.LeaderEpoch, listed[rt.Topic].epochs[i])}
			}
		}
	}
	for _, e := range ends {
		if slices.Contains(e.Ends, nil) {
			e.err = cmp.Or(e.err, err, errOmitted)
		}
	}
	return ends
}
