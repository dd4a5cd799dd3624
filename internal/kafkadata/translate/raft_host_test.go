package translate

import (
	"context"
	"net"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/kafkadata"
	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
)

func TestAChangedRaftHostIsReported(t *testing.T) {
	const servers, broker = "controller.quorum.bootstrap.servers=", "process.roles=broker\nlisteners=PLAINTEXT://:9092\n"
	for name, c := range map[string]struct {
		settings, other string
		want            kafkadata.Outcome
	}{
		"pod behind a Service":     {servers + "quorum:9093", "pod.svc", kafkadata.Blocking},
		"broker in a pod":          {broker + servers + "quorum:9093", "pod.svc", kafkadata.Blocking},
		"search domain":            {servers + "quorum:9093", "vm.svc", kafkadata.Changed},
		"stopped pod":              {servers + "quorum:9093", "gone.svc", kafkadata.Changed},
		"other domain":             {servers + "quorum:9093", "pod.example", kafkadata.Changed},
		"loopback":                 {servers + "localhost:9093", "vm.svc", kafkadata.Blocking},
		"loopback on one machine":  {servers + "localhost:9093", "own.svc", kafkadata.Changed},
		"loopback and own address": {servers + "localhost:9093", "192.0.2.1", kafkadata.Changed},
		"loopback and a broker":    {servers + "localhost:9093", "broker.example", kafkadata.Changed},
		"single node":              {servers + "localhost:9093", "", ""},
		"chosen host":              {servers + "quorum:9093\nraft.advertised.host=own", "pod.svc", ""},
		"advertised host":          {servers + "quorum:9093\nadvertised.listeners=PLAINTEXT://own.svc:9092", "pod.svc", ""},
		"listed voters":            {"controller.quorum.voters=1@own:9093,2@pod:9093", "pod.svc", ""},
	} {
		cfg := loadProperties(t, "node.id=1\nprocess.roles=broker,controller\ncontroller.listener.names=CONTROLLER\n"+
			"listeners=PLAINTEXT://:9092,CONTROLLER://:9093\n"+c.settings)
		log := &kraft.Log{Image: kraft.NewImage()}
		for id, host := range map[int32]string{1: "own.svc", 2: c.other} {
			switch {
			case id == 1 && !cfg.HasRole(config.RoleController), host == "broker.example":
				log.Image.Brokers[id] = kraft.RegisterBroker{EndPoints: []kraft.Listener{{Name: "PLAINTEXT", Host: host}}}
			case host != "":
				log.Image.Voters = append(log.Image.Voters, kraft.Voter{VoterID: id, Endpoints: []kraft.VoterEndpoint{{Host: host, Port: 9093}}})
			}
		}
		findings := RaftHost(t.Context(), cfg, config.Machine{
			Hostname: func() (string, error) { return "own", nil },
			Resolves: func(_ context.Context, host string) bool { return host != "pod" && !strings.HasPrefix(host, "gone") },
			Interfaces: func() ([]net.Addr, error) {
				return []net.Addr{&net.IPNet{IP: net.IP{192, 0, 2, 1}, Mask: net.CIDRMask(24, 32)}}, nil
			},
		}, log)
		var got kafkadata.Finding
		if len(findings) > 0 {
			got = findings[0]
		}
		if got.Outcome != c.want || c.want != "" && !strings.Contains(got.Remedy, "raft.advertised.host=own.svc") {
			t.Errorf("%s: findings %v, want %q", name, findings, c.want)
		}
	}
}
