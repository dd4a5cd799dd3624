package translate

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/kafkadata"
	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
)

const (
	raftHost = "raft.advertised.host"

	// lookupWait bounds all lookups of a check, because they lengthen the outage.
	lookupWait = 5 * time.Second
)

// RaftHost reports a node that would advertise its Raft port at another host than Kafka's nodes have used. The import itself
// uses Kafka's addresses, so an unreachable host may show only after a restart. A node cannot test the view of the others, so
// the finding blocks only with a sign that they would fail.
func RaftHost(ctx context.Context, cfg *config.Config, m config.Machine, log *kraft.Log) kafkadata.Findings {
	old := hostInKafka(cfg, log.Image)
	if config.IsWildcard(old) || config.IsLoopback(old) || cfg.RaftListenAddr() == "" || isAlone(log.Image, cfg.NodeID) ||
		sourceOf(cfg, raftHost) == raftHost || listsOwnAddress(cfg, old) {
		return nil
	}
	model := cfg.RaftHost()
	advertised, _ := model.Advertised(ctx, m, model.Port)
	host := cmp.Or(cfg.RaftAdvertisedHost, advertised.Host)
	if strings.EqualFold(host, old) {
		return nil
	}
	f := kafkadata.Finding{
		Outcome: kafkadata.Changed, Subject: raftHost,
		Detail: fmt.Sprintf("Kafka's nodes reach this node at %s, but Chronik's would use %s", old, host),
		Remedy: fmt.Sprintf("set %s=%s on this node, or another host that all nodes reach", raftHost, old),
	}
	var sign string
	switch others := otherHosts(log, cfg); {
	case config.IsLoopback(host):
		sign = remoteVoter(m, others, log.Image.Voters)
	case strings.EqualFold(host, shortName(old)):
		sign = needsDomain(ctx, m, others, old[len(host):])
	}
	if sign != "" {
		f.Outcome, f.Detail = kafkadata.Blocking, f.Detail+", and "+sign
	}
	return kafkadata.Findings{f}
}

// hostInKafka returns the host at which Kafka's other nodes have called this one, or "" if its metadata does not show that.
func hostInKafka(cfg *config.Config, image *kraft.Image) string {
	for _, v := range image.Voters {
		if v.VoterID == cfg.NodeID && len(v.Endpoints) > 0 {
			raft := slices.IndexFunc(v.Endpoints, func(e kraft.VoterEndpoint) bool { return int32(e.Port) == cfg.RaftAdvertisedPort() })
			return v.Endpoints[max(0, raft)].Host
		}
	}
	for _, e := range image.Brokers[cfg.NodeID].EndPoints {
		if strings.EqualFold(e.Name, cfg.RaftHost().Name) {
			return e.Host
		}
	}
	for _, e := range image.Controllers[cfg.NodeID].EndPoints { // an observer
		if int32(e.Port) == cfg.RaftAdvertisedPort() {
			return e.Host
		}
	}
	return ""
}

// otherHosts returns the sorted hosts of the other nodes, except loopback and this node's hosts.
func otherHosts(log *kraft.Log, cfg *config.Config) []string {
	hosts := Hosts(log, cfg)
	all := slices.Concat(slices.Collect(maps.Values(hosts))...)
	slices.Sort(all)
	return slices.DeleteFunc(slices.Compact(all), func(host string) bool {
		return config.IsLoopback(host) || slices.Contains(hosts[cfg.NodeID], host)
	})
}

// remoteVoter describes a voter at one of hosts that is not an address of this machine, or returns "". A broker's host is
// no such sign, because it may be this machine's public name.
func remoteVoter(m config.Machine, hosts []string, voters []kraft.Voter) string {
	local, err := m.Interfaces()
	if err != nil {
		return ""
	}
	for _, v := range voters {
		if len(v.Endpoints) == 0 {
			continue
		}
		host := v.Endpoints[0].Host
		if slices.Contains(hosts, host) && !slices.ContainsFunc(local, func(a net.Addr) bool { return strings.HasPrefix(a.String(), host+"/") }) {
			return "another voter is at " + host
		}
	}
	return ""
}

// needsDomain describes a host of a domain that resolves only by its full name, as a pod does, or returns "".
func needsDomain(ctx context.Context, m config.Machine, hosts []string, domain string) string {
	ctx, cancel := context.WithTimeout(ctx, lookupWait)
	defer cancel()
	for _, host := range hosts {
		short := shortName(host)
		if short+domain == host && m.Resolves(ctx, host) && !m.Resolves(ctx, short) && ctx.Err() == nil {
			return host + " does not resolve without its domain"
		}
	}
	return ""
}

func shortName(host string) string {
	name, _, _ := strings.Cut(host, ".")
	return name
}
