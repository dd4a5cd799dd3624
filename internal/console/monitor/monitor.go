// Package monitor samples a cluster in the background, with one user's permissions. Pages render the latest samples,
// so their cost does not grow with the cluster.
package monitor

import (
	"context"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// rateWindow is the time over which current rates are averaged. It spans several automatic commits of a consumer.
const rateWindow = 30 * time.Second

// Monitor holds the samples of one user. The pollers are independent, so that slow groups do not delay the health.
type Monitor struct {
	Cluster *Poller[Cluster]
	Topics  *Poller[Topics]
	Groups  *Poller[Groups]
}

// New returns a monitor that samples once Run is called. timeout bounds each sample.
func New(cl *kgo.Client, timeout time.Duration) *Monitor {
	s := sampler{cl, kadm.NewClient(cl)}
	return &Monitor{newPoller(s.cluster, timeout), newPoller(s.topics, timeout), newPoller(s.groups, timeout)}
}

// Run samples until ctx is done.
func (m *Monitor) Run(ctx context.Context) {
	var all sync.WaitGroup
	all.Go(func() { m.Cluster.run(ctx) })
	all.Go(func() { m.Topics.run(ctx) })
	all.Go(func() { m.Groups.run(ctx) })
	all.Wait()
}

// Invalidate makes readers wait for samples that reflect a change of topics or groups.
func (m *Monitor) Invalidate() {
	m.Topics.invalidate()
	m.Groups.invalidate()
}

type sampler struct {
	kafka *kgo.Client
	admin *kadm.Client
}
