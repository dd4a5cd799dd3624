//go:build migration && linux

package migration

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/chronik-stream/chronik/test/harness/proctest"
)

// siteSettings add the listener APPS. The other cluster's mirror authenticates at the listener SASL. The timeouts of
// nodes are long, because six nodes and their clients share a machine.
const siteSettings = `listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SASL:SASL_PLAINTEXT,APPS:SASL_PLAINTEXT
group.share.min.session.timeout.ms=15000
group.share.session.timeout.ms=15000
remote.log.manager.task.interval.ms=1000
log.retention.check.interval.ms=1000
mirror.sync.interval.ms=2000
broker.heartbeat.interval.ms=1000
broker.session.timeout.ms=9000
raft.heartbeat.timeout.ms=2000
raft.election.timeout.ms=2000
raft.leader.lease.timeout.ms=2000
raft.commit.timeout.ms=1000
raft.storage.stall.timeout.ms=10000`

// await is like wait.For, for conditions that read whole topics or need a JVM to start on a busy machine.
func await(t *testing.T, what string, condition func() error) {
	t.Helper()
	deadline := time.Now().Add(5 * time.Minute)
	for err := condition(); err != nil; err = condition() {
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting for %s: %v", what, err)
		}
		time.Sleep(500 * time.Millisecond)
	}
}

// site is a Chronik cluster of three nodes, with a registry and an object store.
type site struct {
	*cluster
	name     string
	sources  string // mirror.source.dir
	appsAddr string
	registry *sr.Client
}

func startSite(t *testing.T, name string) *site {
	s := &site{cluster: newCluster(t, latest, 3), name: name, sources: t.TempDir()}
	store := t.TempDir()
	for _, n := range s.nodes {
		ports, err := proctest.FreePorts(2)
		check(t, err)
		s.appsAddr = fmt.Sprint("127.0.0.1:", ports[0])
		registry := fmt.Sprint("http://127.0.0.1:", ports[1])
		check(t, n.Configure(siteSettings, "mirror.source.dir="+s.sources, "remote.storage.url=file://"+store,
			"registry.listeners="+registry, listeners(n)+",APPS://"+s.appsAddr))
		s.registry, err = sr.NewClient(sr.URLs(registry), sr.BasicAuth("app", password))
		check(t, err)
	}
	s.startChronik()
	s.addMirrorUser()
	passwordFile := filepath.Join(t.TempDir(), "password")
	check(t, os.WriteFile(passwordFile, []byte(password), 0o600))
	s.run("user create app --password-file", passwordFile)
	return s
}

func (s *site) addSource(source *site) {
	source.writeSourceFile(filepath.Join(s.sources, source.name+".properties"))
}

// closeApplicationListener restarts the nodes without it.
func (s *site) closeApplicationListener() {
	s.stop(syscall.SIGTERM)
	for _, n := range s.nodes {
		check(s.t, n.Configure(listeners(n)))
	}
	s.startChronik()
}

// run returns the standard output of a command of chronik-server, which must succeed.
func (s *site) run(command string, args ...string) string {
	s.t.Helper()
	cmd := chronik(s.t, append(strings.Fields(command), args...)...)
	cmd.Args = append(cmd.Args, "-b", s.nodes[0].Addr, "--timeout", "2m")
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		s.t.Fatalf("%s: %s: %v\n%s%s", s.name, command, err, out, &stderr)
	}
	if !strings.Contains(command, "--format json") {
		s.t.Logf("%s: %s\n%s%s", s.name, command, out, &stderr)
	}
	return string(out)
}

// checkTopicSettings checks that the cluster validates, compacts and tiers its topics.
func (s *site) checkTopicSettings() {
	s.t.Helper()
	k := s.client()
	defer k.Close()
	err := k.ProduceSync(s.ctx, &kgo.Record{Topic: payments, Value: []byte("no schema")}).FirstErr()
	if !errors.Is(err, kerr.InvalidRecord) {
		s.t.Errorf("%s: a payment without a schema returns %v", s.name, err)
	}
	await(s.t, "tiering and compaction at "+s.name, func() error {
		starts, err := kadm.NewClient(k).ListLocalLogStartOffsets(s.ctx, archive)
		if starts[archive][0].Offset <= 0 {
			return fmt.Errorf("the local log starts at %v; error %v", starts, err)
		}
		records, err := s.read(balances, kgo.ReadCommitted())
		if len(records) == 0 || records[0].offset == 0 { // the first record is a draft
			return fmt.Errorf("%d records are not compacted; error %v", len(records), err)
		}
		return nil
	})
}
