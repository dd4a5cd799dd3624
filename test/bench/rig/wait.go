package rig

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
)

// Sleep waits for d.
func Sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(d):
		return nil
	}
}

// anew has kadm ask for metadata. Without operations to ask for it answers from what the client has learned in the last seconds.
func anew(ctx context.Context) context.Context { return kadm.WithAuthorizedOps(ctx) }

// InSync waits until each partition of a topic has a leader and so many replicas in sync, and returns the topic. It asks less often the longer it has
// waited, so it may be late by a hundredth of that time: asking about hundreds of partitions 50 times a second is a load of its own.
func InSync(ctx context.Context, adm *kadm.Client, topic string, partitions, replicas int) (kadm.TopicDetail, error) {
	for began := time.Now(); ; {
		asked, cancel := context.WithTimeout(ctx, 2*time.Second)
		m, err := adm.Metadata(anew(asked), topic)
		cancel()
		ready := 0
		if err == nil {
			for _, p := range m.Topics[topic].Partitions {
				if p.Err == nil && p.Leader >= 0 && len(p.ISR) >= replicas {
					ready++
				}
			}
		}
		if ready == partitions {
			return m.Topics[topic], nil
		}
		if serr := Sleep(ctx, max(20*time.Millisecond, time.Since(began)/100)); serr != nil {
			return kadm.TopicDetail{}, errors.Join(serr, err, fmt.Errorf("%d of %d partitions of %s are in sync", ready, partitions, topic))
		}
	}
}
