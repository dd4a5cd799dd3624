package export

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/kafkadata"
	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
)

const perIP, perIPOverrides = "max.connections.per.ip", "max.connections.per.ip.overrides"

// correctedSettings returns the nearest valid values of the static settings that only Chronik accepts.
func correctedSettings(c *config.Config, s *Snapshot) map[string]string {
	corrected := map[string]string{}
	for _, v := range c.Values() {
		name := v.Property.Name
		if v.Origin.Kind == config.FromDefault || name == metadata.CordonedLogDirs { // see cordonedDirs
			continue
		}
		value := kafkaValue(config.KindBroker, name, v.Text)
		if !slices.Equal(config.Items(value), config.Items(config.KindBroker.Portable(name, v.Text))) {
			corrected[name] = value
		}
	}
	raise := func(name string, least int64) {
		if numberInKafka(c, name) < least {
			corrected[name] = strconv.FormatInt(least, 10)
		}
	}
	if numberInKafka(c, "queued.max.request.bytes") > 0 {
		raise("queued.max.request.bytes", numberInKafka(c, "socket.request.max.bytes"))
	}
	if numberInKafka(c, "connections.max.idle.ms") >= 0 {
		raise("connections.max.idle.ms", numberInKafka(c, "connection.failed.authentication.delay.ms")+1)
	}
	raise("replica.lag.time.max.ms", numberInKafka(c, "replica.fetch.wait.max.ms"))
	raise("replica.socket.timeout.ms", numberInKafka(c, "replica.fetch.wait.max.ms"))
	raise("group.share.max.share.sessions", numberInKafka(c, "group.share.max.size"))
	threads := numberOr(s.movedOn(c.NodeID)["log.cleaner.threads"], numberInKafka(c, "log.cleaner.threads"))
	raise("log.cleaner.dedupe.buffer.size", max(threads, 1)*(1<<20+1)) // Kafka rejects exactly 1 MiB per thread
	raise("connection.failed.authentication.delay.ms", 0)

	// A limit of 0 requires overrides. Without them, Kafka does not start, or discards all dynamic settings, including retention.
	if kafkaOverrides(c.MaxConnectionsPerIPOverrides) == "" {
		switch limit := limitPerIP(c, s.Image); {
		case limit == 0:
			corrected[perIPOverrides] = "0.0.0.0:0" // matches no client
		case c.MaxConnectionsPerIP == 0:
			raise(perIP, limit)
		}
	}
	if dirs := cordonedDirs(c); !slices.Equal(dirs, c.CordonedLogDirs) {
		corrected[metadata.CordonedLogDirs] = strings.Join(dirs, ",")
	}
	return corrected
}

// cordonedDirs returns the static cordon as Kafka requires it: either a sole wildcard, or entries of log.dirs.
func cordonedDirs(c *config.Config) (dirs []string) {
	if slices.Contains(c.CordonedLogDirs, "*") {
		return []string{"*"}
	}
	for _, path := range c.CordonedLogDirs {
		i := slices.IndexFunc(c.LogDirs, func(dir string) bool { return datadir.SamePath(dir, path) })
		if i >= 0 {
			dirs = append(dirs, c.LogDirs[i])
		}
	}
	if len(dirs) == 0 && len(c.CordonedLogDirs) > 0 && len(c.LogDirs) == 1 { // any value cordons such a node
		return []string{"*"}
	}
	return dirs
}

// limitPerIP returns the limit that applies to a node with its dynamic settings.
func limitPerIP(c *config.Config, image *kraft.Image) int64 {
	own := image.Configs[kraft.Resource{Type: int8(config.KindBroker), Name: strconv.Itoa(int(c.NodeID))}]
	return numberOr(cmp.Or(own[perIP], clusterDefaults(image)[perIP]), numberInKafka(c, perIP))
}

// allowedHosts reports a node that admits only listed hosts. Chronik's nodes need not be among them, because they use the Raft port.
func (r *report) allowedHosts(c *config.Config, image *kraft.Image) {
	if limitPerIP(c, image) == 0 {
		r.add(kafkadata.Changed, perIP, "Kafka applies the limit of 0 also to its own brokers and controllers",
			"include the addresses of all nodes in "+perIPOverrides+"; if that has a dynamic value, change it before the export")
	}
}

// shortSession reports a session timeout that relies on Chronik's shorter default for the heartbeat interval. A dedicated
// controller does not know the brokers' interval.
func (r *report) shortSession(c *config.Config) {
	const heartbeat, session = "broker.heartbeat.interval.ms", "broker.session.timeout.ms"
	interval, timeout := numberOr(config.Lookup(heartbeat).Kafka, 0), numberInKafka(c, session)
	if timeout >= 2*interval || !c.HasRole(config.RoleController) || c.HasRole(config.RoleBroker) && c.Given(heartbeat) {
		return
	}
	r.add(kafkadata.Changed, session,
		fmt.Sprintf("%d is too short for Kafka's default heartbeat interval of %d ms, so Kafka can fence healthy brokers", timeout, interval),
		addLine(heartbeat, strconv.FormatInt(c.BrokerHeartbeatInterval.Milliseconds(), 10))+" on all brokers")
}

// numberInKafka returns the static value of a property, or else Kafka's default. It is 0 if there is neither.
func numberInKafka(c *config.Config, name string) int64 {
	v, _ := c.Lookup(name)
	if v.Origin.Kind == config.FromDefault {
		p := config.Lookup(name)
		v.Text = cmp.Or(p.Kafka, p.Default)
	}
	return numberOr(v.Text, 0)
}

func numberOr(text string, fallback int64) int64 {
	number, err := strconv.ParseInt(strings.TrimSpace(text), 10, 64)
	if err != nil {
		return fallback
	}
	return number
}

// staticLimits reports the corrections, except for the moved settings, whose lines replace the static values anyway.
func (r *report) staticLimits(corrected, moved map[string]string) {
	for _, name := range slices.Sorted(maps.Keys(corrected)) {
		if _, isMoved := moved[name]; !isMoved {
			r.add(kafkadata.Changed, "static settings", "Kafka would fail with this node's "+name, replaceLine(name, corrected[name]))
		}
	}
}
