//go:build migration && linux

package migration

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/chronik-stream/chronik/internal/testutil/wait"
)

const (
	mirrorName = "old"
	rack       = "a" // of the destination; its followers serve consumers in that rack
)

// mirrored is a source of one broker, and three Chronik nodes that can mirror it.
type mirrored struct {
	t                   *testing.T
	source, destination *cluster
	flags               []string // of the destination's nodes
}

// forEachSource runs a test once for each kind of source.
func forEachSource(t *testing.T, test func(*testing.T, *mirrored)) {
	t.Parallel()
	for _, name := range []string{string(latest), "3.9.1", "2.8.2", "chronik"} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			m := &mirrored{t: t, source: startSource(t, name), flags: []string{"-o", "mirror.source.dir=" + dir, "-o", "broker.rack=" + rack}}
			m.destination = newCluster(t, latest, 3)
			m.destination.startChronik(m.flags...)
			m.source.addMirrorUser()
			m.source.writeSourceFile(filepath.Join(dir, mirrorName+".properties"))
			defer func() {
				if t.Failed() {
					t.Log(m.command("describe"))
				}
			}()
			test(t, m)
		})
	}
}

func startSource(t *testing.T, name string) *cluster {
	if name == "chronik" {
		c := newCluster(t, latest, 1)
		c.startChronik()
		return c
	}
	c := newCluster(t, release(name), 1)
	if c.release.hasZooKeeper() {
		c.startZooKeeper()
	} else {
		c.format()
	}
	c.startKafka()
	return c
}

// addMirrorUser creates a user with exactly the permissions that the manual lists.
func (c *cluster) addMirrorUser() {
	w := c.workload("")
	defer w.k.Close()
	altered, err := w.adm.AlterUserSCRAMs(c.ctx, nil, []kadm.UpsertSCRAM{{User: "mirror", Mechanism: kadm.ScramSha512, Iterations: 4096, Password: password}})
	check(c.t, errors.Join(err, altered.Error()))
	for _, acls := range []*kadm.ACLBuilder{
		kadm.NewACLs().Topics("*").Operations(kadm.OpRead, kadm.OpDescribeConfigs),
		kadm.NewACLs().Groups("*").Operations(kadm.OpDescribe, kadm.OpDescribeConfigs),
		kadm.NewACLs().Clusters().Operations(kadm.OpDescribe, kadm.OpDescribeConfigs),
	} {
		created, err := w.adm.CreateACLs(c.ctx, acls.Allow("User:mirror").ResourcePatternType(kadm.ACLPatternLiteral))
		check(c.t, err)
		for _, result := range created {
			check(c.t, result.Err)
		}
	}
}

// writeSourceFile writes the properties with which a mirror reaches this cluster as that user.
func (c *cluster) writeSourceFile(path string) {
	check(c.t, os.WriteFile(path, fmt.Appendf(nil, `bootstrap.servers=%s
security.protocol=SASL_PLAINTEXT
sasl.mechanism=SCRAM-SHA-512
sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="mirror" password=%q;
`, c.nodes[0].SpareAddr, password), 0o600))
}

// command runs a subcommand of "chronik-server mirror" on the destination.
func (m *mirrored) command(subcommand string, args ...string) (string, error) {
	args = append([]string{"mirror", subcommand, mirrorName, "-b", m.destination.nodes[0].Addr}, args...)
	out, err := chronik(m.t, args...).CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s", strings.Join(args, " "), err, out)
	}
	return string(out), err
}

func (m *mirrored) run(subcommand string, args ...string) string {
	m.t.Helper()
	out, err := m.command(subcommand, args...)
	check(m.t, err)
	return out
}

// create mirrors all topics and groups.
func (m *mirrored) create(args ...string) {
	m.t.Helper()
	wait.For(m.t, "the mirror", func() error { // the source learns of its new user asynchronously
		_, err := m.command("create", append(args, "--topics", ".*", "--groups", ".*", "--producers-restarted")...)
		return err
	})
}
