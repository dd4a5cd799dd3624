package config

import (
	"cmp"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strconv"
	"time"
)

// AdminOffset is added to the Kafka port for the admin port: 9644 for 9092.
const AdminOffset = 552

// complete sets the defaults that depend on other values, and checks values that depend on each other.
func (c *Config) complete() Errors {
	c.completeAddresses()
	c.completeLog()
	c.completeMemory()
	c.completeTiering()
	if e := c.completeListeners(); e != nil { // other checks look at the listeners
		return Errors{c.placed(e)}
	}
	var errs Errors
	for _, check := range []func() *Error{c.checkDirectories, c.checkMode, c.checkRoles, c.checkPeers, c.checkPorts, c.checkTimeouts, c.checkLog, c.checkGroups, c.checkRights, c.checkRegistry, c.checkStore, c.checkRelay, c.checkRestore} {
		if e := check(); e != nil {
			errs = append(errs, c.placed(e))
		}
	}
	return errs
}

// placed adds to an error where its property was set.
func (c *Config) placed(e *Error) *Error {
	if v, _ := c.Lookup(e.Name); e.Place == "" && v.Origin.Kind != FromDefault {
		e.Place = v.Origin.Place
	}
	return e
}

// fill sets the text of a property whose default depends on the property from. It gets the origin of that.
func (c *Config) fill(name string, from string) {
	v := &c.values[c.index[name]]
	v.Text = v.Property.format(v.Property.field(&c.Settings))
	if from != "" {
		v.Origin, v.followed = c.values[c.index[from]].Origin, true
	}
}

func (c *Config) completeAddresses() {
	if c.NamesListeners() {
		first, _ := parseListener(c.ListenerList[0])
		c.KafkaPort = first.port
		c.values[c.index["kafka.port"]].Text = "" // its default is not in force
	} else if c.BindAddr == "" {
		c.BindAddr = "127.0.0.1"
		if c.mode == RaftCluster {
			c.BindAddr = "*"
		}
		c.fill("bind.addr", "")
	}
	if c.AdminAddr == "" {
		port := int(c.KafkaPort) + AdminOffset
		if c.KafkaPort == 0 || port > 65535 {
			port = 0 // a free one
		}
		c.AdminAddr = net.JoinHostPort("127.0.0.1", strconv.Itoa(port))
		c.fill("admin.addr", "")
	}
	c.completeDirectories()
	if c.RaftAddr == "" && c.mode == RaftCluster {
		c.RaftAddr = "0.0.0.0:5001"
		c.fill("raft.addr", "")
	}
}

func (c *Config) completeDirectories() {
	switch {
	case len(c.LogDirs) > 0:
		c.DataDir = c.LogDirs[0]
		c.fill("data.dir", "log.dirs")
	case c.DataDir == "":
		c.DataDir = filepath.Join("chronik-data", fmt.Sprintf("node-%d", c.NodeID))
		c.fill("data.dir", "")
	}
	if len(c.LogDirs) == 0 {
		c.LogDirs = []string{c.DataDir}
		c.fill("log.dirs", "data.dir")
	}
	if c.MetadataDir == "" {
		c.MetadataDir = c.DataDir
		c.fill("metadata.log.dir", "data.dir")
	}
}

// checkDirectories rejects a data.dir that log.dirs would hide, unless log.dirs comes from a source that overrides it.
func (c *Config) checkDirectories() *Error {
	own, list := c.found["data.dir"], c.found["log.dirs"]
	same := func(dir string) bool { return filepath.Clean(dir) == filepath.Clean(own.Text) }
	if own.Text == "" || list.Text == "" || own.Origin.Kind < list.Origin.Kind || same(c.MetadataDir) || slices.ContainsFunc(c.LogDirs, same) {
		return nil
	}
	return &Error{Name: "log.dirs", Why: "does not include data.dir (" + own.Origin.Place + ")", Hint: "add that directory to log.dirs, or remove data.dir"}
}

// completeMemory leaves a tenth of the granted memory for uses that the garbage collector does not count: the system's buffers for
// sockets and files, stacks, the binary.
func (c *Config) completeMemory() {
	if c.MemoryLimit < 0 && c.memoryGranted > 0 {
		c.MemoryLimit = c.memoryGranted / 10 * 9
		c.fill("memory.limit", "")
	}
}

// isSet reports whether a property has a value, by a person or by default.
func (c *Config) isSet(name string) bool { return c.values[c.index[name]].Text != "" }

// first returns the first of the names that a person has set under that name, else the last.
func (c *Config) first(names ...string) string {
	for _, name := range names {
		if v := c.values[c.index[name]]; v.Origin.Kind != FromDefault && !v.followed {
			return name
		}
	}
	return names[len(names)-1]
}

func (c *Config) completeLog() {
	const hour, minute = int64(time.Hour / time.Millisecond), int64(time.Minute / time.Millisecond)
	scaled := func(n, unit int64) int64 {
		if n < 0 {
			return n
		}
		return n * unit // an int32 times an hour fits
	}
	if !c.isSet("log.roll.ms") {
		c.LogRollMillis = scaled(int64(c.LogRollHours), hour)
		c.fill("log.roll.ms", "log.roll.hours")
	}
	if !c.isSet("log.roll.jitter.ms") {
		c.LogRollJitterMillis = scaled(int64(c.LogRollJitterHours), hour)
		c.fill("log.roll.jitter.ms", "log.roll.jitter.hours")
	}
	switch {
	case c.isSet("log.retention.ms"):
	case c.isSet("log.retention.minutes"):
		c.LogRetentionMillis = scaled(int64(c.LogRetentionMinutes), minute)
		c.fill("log.retention.ms", "log.retention.minutes")
	default:
		c.LogRetentionMillis = scaled(int64(c.LogRetentionHours), hour)
		c.fill("log.retention.ms", "log.retention.hours")
	}
	if !c.isSet("log.flush.interval.ms") {
		c.LogFlushMillis = c.LogFlushSchedulerMillis
		c.fill("log.flush.interval.ms", "log.flush.scheduler.interval.ms")
	}
}

func (c *Config) checkMode() *Error {
	switch {
	case c.mode == RaftCluster && !c.Given("node.id"):
		return &Error{Name: "node.id", Why: "raft-cluster requires a unique id for each node", Hint: "set --node-id, as in --node-id 1"}
	case c.mode == Standalone && len(c.Join) > 0:
		return &Error{Name: "join", Why: "a standalone node cannot join a cluster", Hint: "start it with raft-cluster"}
	case c.mode == Standalone && slices.ContainsFunc(c.Peers, func(p Peer) bool { return p.ID != c.NodeID }):
		return &Error{Name: "peers", Why: "a standalone node cannot have peers", Hint: "start it with raft-cluster, or remove peers"}
	}
	return nil
}

// MissingPeers is the error of a new node that is started with raft-cluster and does not know of any other.
func MissingPeers() *Error {
	return &Error{
		Name: "peers", Why: "raft-cluster requires the other initial voters",
		Hint: `set --peers, as in --peers "2@localhost:5002,3@localhost:5003", use --join to add this node to a cluster, or start a single node with standalone`,
	}
}

// Listed reports whether peers lists this node itself.
func (c *Config) Listed() bool {
	peers, _ := ParsePeers(splitList(c.values[c.index["peers"]].Text))
	return slices.ContainsFunc(peers, func(p Peer) bool { return p.ID == c.NodeID })
}

// checkPeers leaves this node out of its peers: a list that names all founders can be the same at each.
func (c *Config) checkPeers() *Error {
	self := func(p Peer) bool { return p.ID == c.NodeID }
	if i := slices.IndexFunc(c.Peers, self); i >= 0 && c.Peers[i].Port != c.RaftPort() && c.Peers[i].Port != c.RaftAdvertisedPort() {
		return &Error{
			Name: "peers", Why: fmt.Sprintf("lists this node (%s) with a port that differs from raft.addr=%s", c.Peers[i], c.RaftAddr),
			Hint: "correct the port, or correct node.id if the entry is for another node; if the port is mapped, set raft.advertised.port",
		}
	}
	c.Peers = slices.DeleteFunc(slices.Clone(c.Peers), self)
	advertisedHost := cmp.Or(c.RaftAdvertisedHost, c.RaftHost().told.Host)
	for _, p := range c.Peers {
		if advertisedHost != "" && p.Host == advertisedHost && p.Port == c.RaftAdvertisedPort() {
			return &Error{
				Name: "peers", Why: fmt.Sprintf("%s is the Raft address of this node, but is listed for node %d", p.Addr(), p.ID),
				Hint: "use the address of node " + strconv.Itoa(int(p.ID)),
			}
		}
	}
	return nil
}

func (c *Config) checkPorts() *Error {
	if c.mode == RaftCluster && c.RaftPort() == 0 {
		return &Error{Name: "raft.addr", Value: c.RaftAddr, Why: "other nodes cannot discover a randomly chosen port", Hint: "use a port between 1 and 65535"}
	}
	_, adminPort, _ := splitAddr(c.AdminAddr)
	type use struct {
		name string
		port int32
	}
	var uses []use
	for _, l := range c.listeners {
		name := "kafka.port"
		if c.NamesListeners() {
			name = "listeners"
		}
		uses = append(uses, use{name, l.Port})
	}
	for _, l := range c.RegistryListeners() {
		uses = append(uses, use{"registry.listeners", l.Port})
	}
	uses = append(uses, use{"raft.addr", c.RaftPort()}, use{"admin.addr", adminPort})
	for i, a := range uses {
		for _, b := range uses[:i] {
			clash := a.port != 0 && a.port == b.port && a.name != b.name // listeners are compared with each other before
			if clash && (a.name != "admin.addr" || !c.AdminFallback()) {
				return &Error{Name: a.name, Why: fmt.Sprintf("port %d is also used by %s", a.port, b.name), Hint: "use a separate port for each"}
			}
		}
	}
	return nil
}

func (c *Config) checkTimeouts() *Error {
	switch {
	case c.RaftLeaderLeaseTimeout > c.RaftHeartbeatTimeout:
		return &Error{Name: "raft.leader.lease.timeout.ms", Why: fmt.Sprintf("%d exceeds raft.heartbeat.timeout.ms=%d: an isolated leader would stay active after its successor is elected",
			c.RaftLeaderLeaseTimeout.Milliseconds(), c.RaftHeartbeatTimeout.Milliseconds()), Hint: "lower it to that value or less"}
	case c.RaftElectionTimeout < c.RaftHeartbeatTimeout:
		return &Error{Name: "raft.election.timeout.ms", Why: fmt.Sprintf("%d is below raft.heartbeat.timeout.ms=%d",
			c.RaftElectionTimeout.Milliseconds(), c.RaftHeartbeatTimeout.Milliseconds()), Hint: "raise it to that value or more"}
	case c.BrokerSessionTimeout < 3*c.BrokerHeartbeatInterval:
		return &Error{Name: "broker.session.timeout.ms", Why: fmt.Sprintf("%d is less than three times broker.heartbeat.interval.ms=%d: one late heartbeat would fence the broker",
			c.BrokerSessionTimeout.Milliseconds(), c.BrokerHeartbeatInterval.Milliseconds()), Hint: "raise it, or lower the interval"}
	case c.GroupMinSessionTimeout > c.GroupMaxSessionTimeout:
		return &Error{Name: "group.min.session.timeout.ms", Why: fmt.Sprintf("%d exceeds group.max.session.timeout.ms=%d",
			c.GroupMinSessionTimeout.Milliseconds(), c.GroupMaxSessionTimeout.Milliseconds()), Hint: "lower the minimum or raise the maximum"}
	case c.DiskStallTimeout < c.RaftStorageStallTimeout:
		return &Error{Name: "disk.stall.timeout.ms", Why: fmt.Sprintf("%d is below raft.storage.stall.timeout.ms=%d: the node would exit before it could transfer its leadership",
			c.DiskStallTimeout.Milliseconds(), c.RaftStorageStallTimeout.Milliseconds()), Hint: "raise it to that value or more"}
	}
	return nil
}

func (c *Config) checkLog() *Error {
	switch {
	case c.LogRetentionMillis == 0:
		return &Error{Name: c.first("log.retention.ms", "log.retention.minutes", "log.retention.hours"), Why: "0 would retain no records", Hint: "use at least 1, or -1 for unlimited retention"}
	case c.CleanerLoadFactor <= 0:
		return &Error{Name: "log.cleaner.io.buffer.load.factor", Why: "0 would leave no room for keys", Hint: "use a value above 0 and at most 1"}
	}
	return nil
}
