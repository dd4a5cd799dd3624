package node

import (
	"context"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/chans"
)

// reconfigurer applies the broker properties that are changed at run time. Code that reads the live configuration follows
// at once, and so do topics. A part that gets a setting when it is made, and must follow later changes, needs a line in
// apply.
type reconfigurer struct {
	n       *Node
	changed chan struct{} // one token: there are changes to apply
	quotas  atomic.Pointer[[]*metadata.ClientQuota]

	guard atomic.Bool // meta.properties should have version 2

	failure string // why the last change is not in force; Run's

	nodes int // of the cluster, for replicas; 0 while its partitions have one each. OnImage's
}

func newReconfigurer(n *Node) *reconfigurer {
	return &reconfigurer{n: n, changed: make(chan struct{}, 1)}
}

// OnImage implements metadata.Subscriber.
func (r *reconfigurer) OnImage(img *metadata.Image, d *metadata.Delta) {
	if img.FeatureLevel(metadata.StorageVersion) >= 1 {
		r.n.storage.EnableWAL()
	}
	own := strconv.Itoa(int(r.n.cfg.NodeID))
	nodes := 0
	if img.Replicates() {
		nodes = img.Nodes()
	}
	settings := d.HasResource(metadata.ResourceBroker, "") || d.HasResource(metadata.ResourceBroker, own) || nodes != r.nodes
	if settings {
		r.set(img, own, nodes)
	}
	if d.ClientQuotas {
		quotas := img.ClientQuotas()
		r.quotas.Store(&quotas)
	}
	guard := img.FeatureLevel(metadata.StorageVersion) >= 2 && !r.guard.Swap(true)
	if !settings && !d.ClientQuotas && !guard {
		return
	}
	chans.Signal(r.changed)
}

// set applies the settings of the image to the live configuration.
func (r *reconfigurer) set(img *metadata.Image, own string, nodes int) {
	n := r.n
	first := r.nodes == 0 && nodes > 0
	r.nodes = nodes
	before := n.live.Config()
	err := n.live.Set(config.Dynamic{
		ClusterDefault: img.Config(metadata.ResourceBroker, ""),
		Broker:         img.Config(metadata.ResourceBroker, own),
		Nodes:          nodes,
	})
	if err != nil {
		// The broker that got the request has checked the settings against its own configuration. This one was started
		// with a configuration that they do not fit.
		n.log.Error("ignoring dynamic broker configuration that conflicts with this node's static configuration",
			"error", err, "advice", "change one of the two, or set the property for this broker only")
	}
	n.logChanges(before)
	n.replicas.Reconfigure()
	n.replicas.SetLinger(n.live.Config().LogFlushLinger)
	n.cluster.SetNewNodes(n.live.Config().NewNodes())
	chans.Signal(n.net.certificates)
	if first {
		for _, v := range n.live.Overruled() {
			n.log.Warn("static property is overridden by the cluster's configuration",
				"property", v.Property.Name, "value", v.Text, "source", v.Origin.String(), "advice", "change it with 'chronik-server config set', for the cluster or for a topic")
		}
	}
}

// Run applies the changes that may take a while, until ctx ends.
func (r *reconfigurer) Run(ctx context.Context) error {
	return applyEach(ctx, r.changed, func() bool {
		applied := r.apply(ctx, r.n.live.Config())
		return r.guardDirectory() && applied
	})
}

// guardDirectory reports whether meta.properties has the version that the feature level calls for.
func (r *reconfigurer) guardDirectory() bool {
	if !r.guard.Load() {
		return true
	}
	err := r.n.dir.guard()
	if err != nil {
		r.n.log.Warn("cannot update meta.properties; retrying", "error", err)
	}
	return err == nil
}

// applyAgain is the pause before another try to apply changes: a name server may be down.
const applyAgain = 30 * time.Second

// applyEach calls apply after each change, and again after a pause if it returns false.
func applyEach(ctx context.Context, changed <-chan struct{}, apply func() bool) error {
	var again <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		case <-again:
		}
		again = nil
		if !apply() {
			again = time.After(applyAgain)
		}
	}
}

// apply reports whether all is in force.
func (r *reconfigurer) apply(ctx context.Context, c *config.Config) bool {
	r.n.storage.SetProducerExpiration(c.ProducerIDExpiration)
	r.n.storage.SetCleaner(cleanerOptions(c))
	limits, err := connectionLimits(ctx, c)
	if err != nil {
		r.warn("cannot update connection limits; keeping the current ones and retrying", err)
		return false
	}
	if quotas := r.quotas.Load(); quotas != nil {
		if err = addConnectionQuotas(ctx, &limits, *quotas); err != nil {
			r.warn("cannot resolve hosts in quotas; ignoring those quotas and retrying", err)
		}
	}
	r.n.listener.SetLimits(limits)
	if err == nil {
		r.failure = ""
	}
	return err == nil
}

// warn logs why something is not in force, unless that was the last reason too.
func (r *reconfigurer) warn(msg string, err error) {
	if err.Error() != r.failure {
		r.failure = err.Error()
		r.n.log.Warn(msg, "error", err)
	}
}

// logChanges logs each property whose value has changed.
func (n *Node) logChanges(before *config.Config) {
	for _, v := range n.live.Config().Values() {
		if old, _ := before.Lookup(v.Property.Name); old.Text != v.Text && !v.Property.Sensitive() {
			n.log.Info("property changed", "property", v.Property.Name, "value", v.Text, "old_value", old.Text, "source", v.Origin.String())
		}
	}
}
