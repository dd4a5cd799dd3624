package history

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"strings"
	"sync"
	"time"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/objectstore/storetest"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
)

// WithTierProperties adds node properties with which records are uploaded, evicted and swept within seconds.
func WithTierProperties(properties map[string]string, url string) map[string]string {
	maps.Copy(properties, map[string]string{
		"remote.storage.url":                           url,
		"remote.storage.request.timeout.ms":            "3000",
		"remote.storage.sweep.interval.ms":             "1500",
		"remote.log.manager.task.interval.ms":          "500",
		"remote.log.manager.task.retry.backoff.max.ms": "1000",
		"log.retention.check.interval.ms":              "1000",
	})
	return properties
}

// Store is the object store of a schedule. Nodes use it through Faults, which the checks bypass.
type Store struct {
	*storetest.Faults
	direct *recordingStore
}

// recordingStore remembers which topics have had objects.
type recordingStore struct {
	objectstore.Store
	topics sync.Map
	frozen sync.RWMutex // changes share it, and CopyBackup holds it
}

// Put implements objectstore.Store.
func (s *recordingStore) Put(ctx context.Context, key string, src io.ReaderAt, size int64) error {
	if topic, ok := topicOfKey(key); ok {
		s.topics.Store(topic, nil)
	}
	// src may wait for a slow disk, and fake time stops while a goroutine waits for a mutex.
	content := make([]byte, size)
	if _, err := io.ReadFull(io.NewSectionReader(src, 0, size), content); err != nil {
		return err
	}
	s.frozen.RLock()
	defer s.frozen.RUnlock()
	return objectstore.PutBytes(ctx, s.Store, key, content)
}

// Delete implements objectstore.Store.
func (s *recordingStore) Delete(ctx context.Context, key string) error {
	s.frozen.RLock()
	defer s.frozen.RUnlock()
	return s.Store.Delete(ctx, key)
}

func topicOfKey(key string) (metadata.ID, bool) {
	cluster, _, _ := strings.Cut(key, "/")
	p, _, _, ok := manifest.ParseKey(cluster, key)
	return p.Topic, ok
}

// NewStore returns an empty store in memory.
func NewStore() *Store {
	direct := &recordingStore{Store: storetest.NewMem()}
	return &Store{Faults: storetest.NewFaults(direct), direct: direct}
}

// storeFaults names the faults of DrawFault.
var storeFaults = map[storetest.Mode]string{
	storetest.Slow: "is slow", storetest.Fail: "fails", storetest.Hang: "hangs",
	storetest.LoseResponse: "loses responses", storetest.Late: "completes requests late",
}

// DrawFault returns the nth fault of a schedule. The kinds take turns, so that a short schedule has them all.
func DrawFault(rng *rand.Rand, n int) (name string, rule storetest.Rule) {
	rule.Mode = storetest.Mode(n % len(storeFaults))
	if rule.Mode == storetest.Slow {
		rule.Delay = time.Duration(10+rng.IntN(1000)) * time.Millisecond
	}
	every, requests := 1+rng.IntN(3), 0
	rule.When = func() bool {
		requests++
		return requests%every == 0
	}
	return fmt.Sprintf("the store %s, for 1 in %d requests", storeFaults[rule.Mode], every), rule
}

// Keys returns the keys of all objects.
func (s *Store) Keys(ctx context.Context) (map[string]bool, error) {
	keys := map[string]bool{}
	for object, err := range s.direct.List(ctx, "") {
		if err != nil {
			return nil, err
		}
		keys[object.Key] = true
	}
	return keys, nil
}

// Disputed reports whether a copy of the cluster has written the dispute object.
func (s *Store) Disputed(ctx context.Context) (bool, error) {
	keys, err := s.Keys(ctx)
	for key := range keys {
		if strings.HasSuffix(key, "dispute") {
			return true, nil
		}
	}
	return false, err
}

// Swept returns the number of deleted topics that have had objects. It fails while one still has an object.
func (s *Store) Swept(ctx context.Context, exists func(metadata.ID) bool) (topics int, err error) {
	keys, err := s.Keys(ctx)
	for key := range keys {
		if topic, ok := topicOfKey(key); ok && !exists(topic) {
			return 0, fmt.Errorf("%s belongs to a deleted topic", key)
		}
	}
	for topic := range s.direct.topics.Range {
		if !exists(topic.(metadata.ID)) {
			topics++
		}
	}
	return topics, err
}

// CheckPointer verifies that objects among keys cover the range of a pointer.
func (s *Store) CheckPointer(ctx context.Context, p manifest.Partition, pointer metadata.TierPointer, keys map[string]bool) error {
	const limit = 16 << 20
	b, err := objectstore.ReadAll(ctx, s.direct, p.Key(pointer.Manifest, manifest.KindRoot), limit)
	if err != nil {
		return err
	}
	root, err := manifest.DecodeRoot(b)
	if err != nil {
		return err
	}
	load := func(page manifest.Page) ([]manifest.Object, error) {
		b, err := objectstore.ReadAll(ctx, s.direct, p.Key(page.Name, manifest.KindPage), limit)
		objects, invalid := manifest.DecodePage(b)
		return objects, errors.Join(err, invalid)
	}
	next := pointer.Start
	for object, err := range root.Objects(manifest.Above(next), load) {
		if err != nil {
			return err
		}
		if key := p.Key(object.Name, manifest.KindData); !keys[key] || object.Start > next {
			return fmt.Errorf("offset %d is missing; the manifest continues at %d with %s", next, object.Start, key)
		}
		next = object.End
	}
	if next != pointer.End {
		return fmt.Errorf("the manifest ends at %d, and the pointer at %d", next, pointer.End)
	}
	return nil
}
