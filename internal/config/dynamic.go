package config

import (
	"errors"
	"maps"
	"slices"
	"sync/atomic"
)

// Dynamic has the broker properties that were set at run time, by name.
type Dynamic struct {
	ClusterDefault map[string]string // for all brokers
	Broker         map[string]string // for this one, over it
	// Nodes is how many nodes the cluster has for replicas, 0 while its partitions have one each. Otherwise the shared properties have the values of
	// the cluster alone.
	Nodes int
}

// shared are the properties that the leader of a partition and the controller take from the cluster's metadata, so that they agree on who may lead.
// What a node was started with counts only until the cluster can have replicas: the metadata then takes it over.
var shared = []string{"min.insync.replicas", "unclean.leader.election.enable"}

// without returns the settings of d that o does not have with the same value.
func (d Dynamic) without(o Dynamic) Dynamic {
	less := func(values, others map[string]string) map[string]string {
		left := maps.Clone(values)
		maps.DeleteFunc(left, func(name, value string) bool {
			other, ok := others[name]
			return ok && other == value
		})
		return left
	}
	return Dynamic{ClusterDefault: less(d.ClusterDefault, o.ClusterDefault), Broker: less(d.Broker, o.Broker), Nodes: d.Nodes}
}

// Overruled lists the shared properties that this node was started with, and for which the cluster has other values.
func (l *Live) Overruled() (list []Value) {
	for _, name := range shared {
		given, _ := l.started.Lookup(name)
		if now, _ := l.Config().Lookup(name); given.Origin.Kind != FromDefault && given.Text != now.Text {
			list = append(list, given)
		}
	}
	return list
}

// With returns a copy of c with the dynamic properties d in place of those before. It leaves out names and values that it does not
// know, for example because a newer version has written them. The error, of type Errors, says which values do not fit the others.
func (c *Config) With(d Dynamic) (*Config, error) {
	started := c.found
	if d.Nodes > 0 {
		started = maps.Clone(started)
		for _, name := range shared {
			delete(started, name)
		}
	}
	l := &loader{found: maps.Clone(started), memoryGranted: c.memoryGranted}
	lay := func(values map[string]string, o Origin) map[string]string {
		used := map[string]string{}
		for name, text := range values {
			p := Lookup(name)
			if p == nil || p.ChangeableAt(o.Kind == FromCluster) != nil || d.Nodes > 0 && o.Kind == FromBroker && slices.Contains(shared, name) {
				continue
			}
			if p.listener != "" && !c.hasListener(p.listener) {
				continue
			}
			if _, err := p.parse(text); err == nil {
				l.found[p.Name], used[name] = Input{Text: text, Origin: o}, text
			}
		}
		return used
	}
	d.ClusterDefault = lay(d.ClusterDefault, Origin{FromCluster, "the cluster-wide default"})
	d.Broker = lay(d.Broker, Origin{FromBroker, "the broker's dynamic configuration"})
	n, err := l.assemble(c.mode)
	if err != nil {
		return nil, err
	}
	n.found, n.dynamic = started, d
	return n, nil
}

// Live is the configuration of a running node: that of its start, overridden by the dynamic properties. Config may be called by any
// goroutine, Set by one at a time.
type Live struct {
	started *Config
	now     atomic.Pointer[Config]
}

// NewLive returns a Live without dynamic properties.
func NewLive(c *Config) *Live {
	l := &Live{started: c}
	l.now.Store(c)
	return l
}

// Config is the configuration in force.
func (l *Live) Config() *Config { return l.now.Load() }

// Set puts d in force, but for what does not fit the configuration of the start: that is the error.
func (l *Live) Set(d Dynamic) error {
	given := d
	c, misfit := l.started.With(d)
	for err := misfit; err != nil; c, err = l.started.With(d) {
		if !d.leaveOut(err) { // it is about a property of the start, which does not go with one of these
			d = l.fitting(d)
		}
	}
	c.leftOut = given.without(c.dynamic)
	l.now.Store(c)
	return misfit
}

// With returns the configuration that d would make, or why this broker could not run with it. What is left out already hinders no change.
func (l *Live) With(d Dynamic) (*Config, error) {
	now := l.Config()
	d.Nodes = now.dynamic.Nodes
	return l.started.With(d.without(now.leftOut))
}

// fitting returns what of d goes with the configuration of the start, tried one after the other.
func (l *Live) fitting(d Dynamic) Dynamic {
	fits := Dynamic{Nodes: d.Nodes, ClusterDefault: map[string]string{}, Broker: map[string]string{}}
	for _, of := range []struct{ from, to map[string]string }{{d.ClusterDefault, fits.ClusterDefault}, {d.Broker, fits.Broker}} {
		for _, name := range slices.Sorted(maps.Keys(of.from)) {
			of.to[name] = of.from[name]
			if _, err := l.started.With(fits); err != nil {
				delete(of.to, name)
			}
		}
	}
	return fits
}

// leaveOut drops the values that an error is about, and reports whether there were any. The value for all brokers may fit where this broker's own does not.
func (d *Dynamic) leaveOut(err error) (left bool) {
	drop := func(values *map[string]string, name string) bool {
		_, ok := (*values)[name]
		if ok {
			*values = maps.Clone(*values)
			delete(*values, name)
			left = true
		}
		return ok
	}
	var all Errors
	if !errors.As(err, &all) {
		all = Errors{err}
	}
	for _, err := range all {
		if e := (*Error)(nil); errors.As(err, &e) {
			if !drop(&d.Broker, e.Name) {
				drop(&d.ClusterDefault, e.Name)
			}
		}
	}
	return left
}

// Topic resolves a topic's configuration with the values in force.
func (l *Live) Topic(overrides map[string]string) Topic { return l.Config().Topic(overrides) }

// DescribeTopic is Config.DescribeTopic with the values in force.
func (l *Live) DescribeTopic(overrides map[string]string, replicationFactor int) []Entry {
	return l.Config().DescribeTopic(overrides, replicationFactor)
}

// DescribeGroup is Config.DescribeGroup with the values in force.
func (l *Live) DescribeGroup(overrides map[string]string) []Entry {
	return l.Config().DescribeGroup(overrides)
}

// DescribeBroker is Config.DescribeBroker with the values in force.
func (l *Live) DescribeBroker() []Entry { return l.Config().DescribeBroker() }

// CheckGroup is Config.CheckGroup with the values in force.
func (l *Live) CheckGroup(settings map[string]string) error { return l.Config().CheckGroup(settings) }

// CheckBroker returns an error if this broker could not run with d, or if no client could connect to change d again.
func (l *Live) CheckBroker(d Dynamic) error {
	c, err := l.With(d)
	if err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(d.without(l.Config().leftOut).Broker)) {
		if p := Lookup(name); p != nil && p.listener != "" && !c.hasListener(p.listener) {
			return &Error{Name: name, Why: "this broker has no listener " + p.listener}
		}
	}
	if e := c.checkTieringDefaults(); e != nil && l.Config().checkTieringDefaults() == nil {
		return e
	}
	overrides, _ := ParseOverrides(c.MaxConnectionsPerIPOverrides)
	letIn := func(o Override) bool { return o.Connections > 0 }
	if c.MaxConnectionsPerIP == 0 && !slices.ContainsFunc(overrides, letIn) {
		return &Error{Name: "max.connections.per.ip", Why: "0 would reject all connections", Hint: "use at least 1, or list the allowed hosts in max.connections.per.ip.overrides"}
	}
	return nil
}
