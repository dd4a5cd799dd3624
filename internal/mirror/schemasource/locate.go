package schemasource

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/mirror/source"
	"github.com/chronik-stream/chronik/internal/schema/schemalog"
)

// location identifies one history of the source's topic. Its topic is empty if there is nothing to read.
type location struct {
	topic       string
	id          metadata.ID
	leaderEpoch int32
	skipped     string // why a topic is not read
	obstacle    string // see schemalog.Chunk
	absent      bool   // see schemalog.Chunk
}

// relocate checks where the schemas are, and restarts the reader if that has changed.
func (r *Reader) relocate(ctx context.Context) error {
	shared, err := r.o.Client()
	if err != nil {
		return err
	}
	if shared != r.shared {
		r.Close()
		r.shared = shared
	}
	if time.Since(r.locatedAt) < locateInterval {
		return nil
	}
	began := time.Now()
	found, err := r.locate(ctx)
	if err != nil {
		return source.Explain(err)
	}
	if err := r.checkSiblings(ctx, found); err != nil {
		return err
	}
	if found != r.location {
		r.location, r.readAt = found, time.Time{}
	}
	r.locatedAt = began
	return nil
}

func (r *Reader) locate(ctx context.Context) (location, error) {
	if r.onlyExternal {
		return r.locateExternal(ctx)
	}
	if err := r.identify(ctx); err != nil {
		return location{}, err
	}
	if r.isChronik || r.featureless {
		t, err := r.describe(ctx, metadata.SchemaRegistryTopic)
		if err != nil {
			return location{}, err
		}
		// Only Chronik marks that topic as internal. Kafka can have an outdated one after an export.
		if t != nil && t.ErrorCode == 0 && !t.IsInternal && r.isChronik {
			r.isChronik, r.identifiedAt = false, time.Time{}
			if err := r.identify(ctx); err != nil {
				return location{}, err
			}
		}
		r.isChronik = r.isChronik || t != nil && t.IsInternal
		if t != nil && r.isChronik {
			return r.locateBeside(ctx, t)
		}
		if r.isChronik {
			return r.locateWithoutOwn(ctx)
		}
	}
	return r.locateOther(ctx)
}

// locateDisabled reports an obstacle if the setting has interrupted a copy. It also disables the guard of this cluster's own topic,
// which may have been the operator's only intention.
func (r *Reader) locateDisabled(ctx context.Context) (found location, _ error) {
	if !r.isChronik { // otherwise the mirror still watches for the topic of the source's own registry
		found.skipped = "registry.external.topic is empty"
	}
	if !r.o.ServesRegistry() {
		return found, nil
	}
	copies, err := r.o.Copies(ctx)
	if copies.Any && !copies.BuiltIn {
		found.obstacle = "registry.external.topic is empty, but also names the source's topic; restore it"
	}
	return found, err
}

// locateOther returns the location of another registry's topic.
func (r *Reader) locateOther(ctx context.Context) (location, error) {
	if r.o.ExternalTopic == "" {
		return r.locateDisabled(ctx)
	}
	t, err := r.describe(ctx, r.o.ExternalTopic)
	switch {
	case t == nil:
		return location{absent: r.o.ServesRegistry()}, err
	case isDenied(t): // a source denies a topic whether it exists or not, and many have no such topic
		found := r.unreadable("if the source has the topic " + r.o.ExternalTopic + ", grant the mirror's user READ on it")
		if r.isChronik { // the mirror still watches for the topic of the source's own registry
			found.skipped = ""
		}
		return found, nil
	case !r.o.ServesRegistry(): // the operator runs that registry here too
		return location{skipped: "the source has the topic " + r.o.ExternalTopic + ", but no broker here has registry.listeners"}, nil
	}
	return r.locationOf(t)
}

// locateExternal lists the topics first. Most sources have no such topic, and would log each request for it as a denial.
func (r *Reader) locateExternal(ctx context.Context) (location, error) {
	if !r.isRecent(r.listedAt) {
		resp, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, r.shared)
		if err != nil {
			return location{}, err
		}
		r.listedAt = time.Now()
		r.listsExternal = slices.ContainsFunc(resp.Topics, func(t kmsg.MetadataResponseTopic) bool {
			return t.Topic != nil && *t.Topic == r.o.ExternalTopic
		})
	}
	if !r.listsExternal {
		return location{}, nil
	}
	t, err := r.describe(ctx, r.o.ExternalTopic)
	if t == nil || isDenied(t) {
		return location{}, err
	}
	return r.locationOf(t)
}

func (r *Reader) unreadable(reason string) location {
	if r.o.ServesRegistry() {
		return location{skipped: reason, obstacle: reason}
	}
	return location{skipped: reason}
}

// identify finds out whether the source has Chronik's registry. An upgrade can add it. locate notices an export to Kafka.
func (r *Reader) identify(ctx context.Context) error {
	if r.isChronik || r.isRecent(r.identifiedAt) {
		return nil
	}
	resp, err := kmsg.NewPtrApiVersionsRequest().RequestWith(ctx, r.shared)
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err != nil {
		return err
	}
	r.identifiedAt, r.featureless = time.Now(), len(resp.FinalizedFeatures) == 0
	r.isChronik = slices.ContainsFunc(resp.FinalizedFeatures, func(f kmsg.ApiVersionsResponseFinalizedFeature) bool {
		return f.Name == metadata.RegistryVersion && f.MaxVersionLevel > 0
	})
	return nil
}

// isRecent reports whether an earlier response still applies. A promotion ends the copy, so it needs current ones.
func (r *Reader) isRecent(at time.Time) bool {
	return time.Since(at) < recheckInterval && !r.o.Promoting()
}

// HasTopic reports whether the source still has a topic. An empty ID matches any. It must follow a successful Read.
func (r *Reader) HasTopic(ctx context.Context, name string, id []byte) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	t, err := r.describe(ctx, name)
	if err != nil {
		return false, fmt.Errorf("cannot describe the source's topic %s: %w", name, err)
	}
	return t != nil && !isDenied(t) && (len(id) == 0 || bytes.Equal(id, t.TopicID[:])), nil
}

// describe returns nil for a topic that the source reports as unknown.
func (r *Reader) describe(ctx context.Context, topic string) (*kmsg.MetadataResponseTopic, error) {
	if r.isRecent(r.deniedAt[topic]) {
		return &kmsg.MetadataResponseTopic{Topic: &topic, ErrorCode: kerr.TopicAuthorizationFailed.Code}, nil
	}
	req := kmsg.NewPtrMetadataRequest()
	req.Topics, req.AllowAutoTopicCreation = []kmsg.MetadataRequestTopic{{Topic: &topic}}, false
	resp, err := req.RequestWith(ctx, r.shared)
	switch {
	case err != nil:
		return nil, err
	case resp.ClusterID == nil || *resp.ClusterID != r.o.ClusterID:
		return nil, fmt.Errorf("the source's addresses no longer lead to cluster %s; check its bootstrap.servers", r.o.ClusterID)
	case len(resp.Topics) != 1:
		return nil, fmt.Errorf("the source's metadata response lacks the topic %s", topic)
	}
	t := &resp.Topics[0]
	if t.ErrorCode == kerr.UnknownTopicOrPartition.Code {
		return nil, nil
	}
	if isDenied(t) {
		r.deniedAt[topic] = time.Now()
	}
	t.Topic = &topic
	return t, nil
}

func isDenied(t *kmsg.MetadataResponseTopic) bool {
	return t.ErrorCode == kerr.TopicAuthorizationFailed.Code
}

func (r *Reader) locationOf(t *kmsg.MetadataResponseTopic) (location, error) {
	err := kerr.ErrorForCode(t.ErrorCode)
	switch {
	case isDenied(t):
		chunk, err := r.denied(*t.Topic)
		return location{skipped: chunk.Skipped}, err
	case err != nil:
		return location{}, fmt.Errorf("cannot describe the source's %s: %w", *t.Topic, err)
	case len(t.Partitions) != 1 && r.o.ServesRegistry() && !r.onlyExternal: // Karapace spreads its records over them
		return location{}, fmt.Errorf("the source's %s has %d partitions, but a mirror reads only one; add __schema_registry to "+
			"--exclude-topics, and copy the schemas with 'chronik-server schema copy --from URL'", *t.Topic, len(t.Partitions))
	case len(t.Partitions) != 1:
		return r.unreadable(fmt.Sprintf("the source's %s has %d partitions, but a registry uses one", *t.Topic, len(t.Partitions))), nil
	}
	return location{topic: *t.Topic, id: t.TopicID, leaderEpoch: t.Partitions[0].LeaderEpoch}, nil
}

// denied returns the result of reading a topic without permission. That is an error only if this cluster serves schemas.
func (r *Reader) denied(topic string) (schemalog.Chunk, error) {
	r.readAt = time.Time{}
	reason := "the source denies access to topic " + topic + "; grant the mirror's user READ on it"
	if r.o.ServesRegistry() {
		return schemalog.Chunk{}, errors.New(reason)
	}
	return schemalog.Chunk{Skipped: reason}, nil
}
