package service

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/client/mirrors"
	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/mirror/metasync"
	"github.com/chronik-stream/chronik/internal/mirror/source"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

// addConfigChanges finds the settings that the other cluster's replace. That cluster may lack a late change, such as a
// longer retention, or a setting that it could not copy. The command can still skip any topic, so all get the changes of a
// recreation too.
func (s *Service) addConfigChanges(ctx context.Context, client *source.Client, img *metadata.Image, plan *adminv1.ReverseMirrorResponse) error {
	topics := slices.Concat(plan.GetTopics(), plan.GetStranded())
	configs, err := metasync.ReadConfigs(ctx, client, img, topicNames(topics))
	if err != nil {
		return err
	}
	for i, shown := range topics {
		t, other := img.TopicByName(shown.GetName()), configs[shown.GetName()]
		switch reversed := i < len(plan.GetTopics()); {
		case other.Err != nil && reversed:
			return fmt.Errorf("the configuration of topic %s: %w", t.Name, other.Err)
		case errors.Is(other.Err, kerr.UnknownTopicOrPartition): // it gets no new copy
			continue
		case other.Err != nil:
			shown.RecreationChanges = append(shown.RecreationChanges, fmt.Sprintf("its properties can change; the other cluster does not describe them: %v", other.Err))
			continue
		case reversed:
			shown.ConfigChanges = s.configChanges(t, t.Configs, other.Values, replicationFactor(t))
		}
		factor := s.defaultFactor(img)
		shown.RecreationChanges = append(shown.RecreationChanges, s.configChanges(t, nil, other.Initial, factor)...)
		if factor != replicationFactor(t) {
			shown.RecreationChanges = append(shown.RecreationChanges, fmt.Sprintf("the replication factor changes from %d to %d", replicationFactor(t), factor))
		}
	}
	return addPartitionChanges(ctx, client, img, plan.GetStranded())
}

// addPartitionChanges finds the skipped topics whose copies would have other records, or another number of partitions.
func addPartitionChanges(ctx context.Context, client *source.Client, img *metadata.Image, skipped []*adminv1.ReverseMirrorResponse_Topic) error {
	if len(skipped) == 0 {
		return nil
	}
	listed, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, client)
	if err != nil {
		return err
	}
	counts := map[string]int{}
	for _, t := range listed.Topics {
		if t.Topic != nil {
			counts[*t.Topic] = len(t.Partitions)
		}
	}
	for _, shown := range skipped {
		here, there := len(img.TopicByName(shown.GetName()).Partitions), counts[shown.GetName()]
		if there > 0 && here != there {
			shown.RecreationChanges = append(shown.RecreationChanges, fmt.Sprintf("the number of partitions changes from %d to %d", here, there))
		}
		if there > 0 && !isRelated(shown) {
			shown.RecreationChanges = append(shown.RecreationChanges, mirrors.AllReplaced)
		}
	}
	return nil
}

// configChanges describes how t differs from a copy that has the properties in local, overridden by the copied values.
func (s *Service) configChanges(t *metadata.Topic, local map[string]string, values map[string]*string, factor int) (changes []string) {
	copied := map[string]string{}
	maps.Copy(copied, local)
	for name, value := range values {
		if value == nil {
			delete(copied, name)
		} else {
			copied[name] = *value
		}
	}
	maps.Copy(copied, config.FitLocalRetention(s.o.Resolve(copied))) // as the controller does with the mirror's changes
	after := s.o.Describe(copied, factor)
	for i, before := range s.o.Describe(t.Configs, replicationFactor(t)) {
		if before.Value != after[i].Value {
			changes = append(changes, fmt.Sprintf("%s changes from %s to %s", before.Property.Name, before.Value, after[i].Value))
		}
	}
	return changes
}

func replicationFactor(t *metadata.Topic) int {
	return len(t.Partitions[0].Replicas) - len(t.Partitions[0].Removing)
}

// defaultFactor returns the replication factor of a new copy.
func (s *Service) defaultFactor(img *metadata.Image) int {
	return cmp.Or(int(s.o.DefaultFactor), min(3, img.Nodes()))
}
