package service

import (
	"context"
	"fmt"
	"strings"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/mirror/metasync"
	"github.com/chronik-stream/chronik/internal/mirror/source"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

// A topic that only the other cluster compacts is skipped. That cluster may have purged tombstones, and the replicas here copy a
// log from the start only if it is compacted here. Each remedy removes records, so they must be saved first.
const (
	reasonCompacted = "only the other cluster compacts it"
	reasonTiered    = "the other cluster compacts it, but it is tiered here and cannot be compacted"

	enableCompaction = "first save its records with --save, because compaction removes some; " +
		"then set cleanup.policy=compact here and repeat the command, so that it is copied from the start"
)

// remoteConfigs has the other cluster's configurations of the topics that are not compacted here.
type remoteConfigs map[string]metasync.TopicConfig

// readRemoteConfigs ignores the topics that are nil.
func (s *Service) readRemoteConfigs(ctx context.Context, client *source.Client, img *metadata.Image, topics []*metadata.Topic) (remoteConfigs, error) {
	var names []string
	for _, t := range topics {
		if t != nil && !s.compacted(t) {
			names = append(names, t.Name)
		}
	}
	return metasync.ReadConfigs(ctx, client, img, names)
}

// compacts reports whether only the other cluster compacts a topic.
func (c remoteConfigs) compacts(topic string) bool {
	return strings.Contains(c[topic].Settings["cleanup.policy"].Value, "compact")
}

// check fails if the configuration of a topic is unknown.
func (c remoteConfigs) check(topics []*adminv1.ReverseMirrorResponse_Topic) error {
	for _, t := range topics {
		if err := c[t.GetName()].Err; err != nil {
			return fmt.Errorf("the configuration of topic %s: %w", t.GetName(), err)
		}
	}
	return nil
}

func (s *Service) compacted(t *metadata.Topic) bool {
	c := s.o.Resolve(t.Configs)
	return c.Compacted()
}
