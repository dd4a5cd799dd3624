// Package waitcheck warns about share groups whose delay and backoff outlast a topic's retention. It runs at the share
// coordinator, which knows a group's partitions even while the group has no consumers.
package waitcheck

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/coordinator/sharestate"
	"github.com/chronik-stream/chronik/internal/coordinator/sharestate/delivery"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/platform/problem"
)

// interval is the time between checks.
const interval = 5 * time.Second

// Options are the dependencies of a Checker. All are required.
type Options struct {
	Image func() *metadata.Image
	Group func(overrides map[string]string) config.ShareGroup
	Topic func(overrides map[string]string) config.Topic
	// Keys returns the share partitions of some groups that this broker coordinates.
	Keys func(ctx context.Context, groups map[string]bool) []sharestate.Key
}

// Checker compares the waits of share groups with the retention of their topics.
type Checker struct {
	o Options

	mu       sync.Mutex
	problems []problem.Problem
}

// New returns a Checker. The caller must call Run.
func New(o Options) *Checker { return &Checker{o: o} }

// Run checks periodically until ctx ends.
func (c *Checker) Run(ctx context.Context) error {
	for clock.Sleep(ctx, interval) == nil {
		problems := c.check(ctx)
		c.mu.Lock()
		c.problems = problems
		c.mu.Unlock()
	}
	return nil
}

// Problems implements problem.Source.
func (c *Checker) Problems() []problem.Problem {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.problems)
}

func (c *Checker) check(ctx context.Context) (problems []problem.Problem) {
	img := c.o.Image()
	waits, groups := map[string]time.Duration{}, map[string]bool{}
	for _, r := range img.Resources() {
		if r.Type != metadata.ResourceGroup {
			continue
		}
		if wait := totalWait(c.o.Group(r.Configs)); wait > 0 {
			waits[r.Name], groups[r.Name] = wait, true
		}
	}
	if len(groups) == 0 {
		return nil
	}
	topics := map[string]config.Topic{}
	for _, key := range c.o.Keys(ctx, groups) {
		t := img.TopicByID(key.Topic)
		if t == nil {
			continue
		}
		settings, resolved := topics[t.Name]
		if !resolved {
			settings = c.o.Topic(img.Config(metadata.ResourceTopic, t.Name))
			topics[t.Name] = settings
		}
		if wait := waits[key.Group]; settings.Deleting() && settings.RetentionMillis >= 0 && wait.Milliseconds() >= settings.RetentionMillis {
			problems = append(problems, problem.Problem{
				Kind: problem.Queues, Warning: true, Topic: t.Name, Partition: key.Partition,
				Message: fmt.Sprintf("whose retention.ms can delete records during the %s for which share group %q delays and "+
					"retries them; raise retention.ms, or shorten the waits", wait, key.Group),
			})
		}
	}
	return problems
}

// totalWait returns how long a record can wait if all of its deliveries fail.
func totalWait(g config.ShareGroup) time.Duration {
	total, backoff := g.Delay, delivery.Backoff{Initial: g.Backoff, Max: g.MaxBackoff}
	for deliveries := int16(1); deliveries < g.DeliveryLimit; deliveries++ {
		total += backoff.Longest(deliveries)
	}
	return total
}
