package cli

import (
	"bytes"
	"context"
	"log/slog"
	"net"
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/node"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/security/certs/certstest"
	"github.com/chronik-stream/chronik/internal/security/jaas"
)

// withNode runs the bare command, calls use with the node's address, and stops the node.
func withNode(t *testing.T, environ, args []string, use func(addr string)) (code int, log string) {
	t.Helper()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var out bytes.Buffer
	ready, exited := make(chan string, 1), make(chan int, 1)
	p := &Program{Env: command.Env{Out: &out, Err: &out, Environ: environ}}
	p.Serve = func(ctx context.Context, cfg *config.Config, logger *slog.Logger, _ Events) error {
		return node.Run(ctx, cfg, node.Env{FS: unmeteredDisk{}, Logger: logger, Registry: prometheus.NewRegistry(), Ready: func(n *node.Node) {
			if !cfg.HasRole(config.RoleBroker) {
				ready <- ""
				return
			}
			l := n.Image().Broker(cfg.NodeID).Listeners[0]
			ready <- net.JoinHostPort(l.Host, strconv.Itoa(int(l.Port)))
		}})
	}
	go func() { exited <- p.Main(ctx, args) }()
	select {
	case addr := <-ready:
		use(addr)
		stop()
		code = <-exited
	case code = <-exited:
	}
	return code, out.String()
}

// unmeteredDisk hides the size of the disk, so that a node accepts writes and moves however full the machine is.
type unmeteredDisk struct{ vfs.OS }

func (unmeteredDisk) Usage(string) (total, free uint64, err error) { return 0, 0, nil }

func TestKafkaVariablesAreObeyedOrNamed(t *testing.T) {
	s := &secured{t: t, dir: t.TempDir()}
	users := s.write("jaas.conf", []byte("KafkaServer { "+jaas.Plain+` required user_shop="green tea"; };`))
	environ := []string{
		"KAFKA_NODE_ID=0", "KAFKA_CFG_LISTENERS=SASL_PLAINTEXT://127.0.0.1:0", "KAFKA_SASL_ENABLED_MECHANISMS=PLAIN",
		"KAFKA_LOG_DIRS=" + t.TempDir(), "KAFKA_OPTS=-Djava.security.auth.login.config=" + users,
		"KAFKA_JMX_PORT=9101", "KAFKA_NUM_IO_THREADS=2", "KAFKA_ZOOKEEPER_CONNECT=localhost:1",
	}
	code, log := withNode(t, environ, []string{"--kafka-env"}, func(addr string) {
		for password, allowed := range map[string]bool{"green tea": true, "coffee": false} {
			code, _, errs := s.run("", nil, "topic", "list", "-b", addr, "-X", "security.protocol=SASL_PLAINTEXT",
				"-X", "sasl.mechanism=PLAIN", "-X", "sasl.username=shop", "-X", "sasl.password="+password)
			if (code == 0) != allowed {
				t.Errorf("password %q: exit code %d: %s", password, code, errs)
			}
		}
	})
	if code != 0 || !strings.Contains(log, "num.io.threads, zookeeper.connect, KAFKA_JMX_PORT") || !strings.Contains(log, "single broker") {
		t.Errorf("with --kafka-env: exit code %d:\n%s", code, log)
	}
	code, log = withNode(t, environ, []string{"--kafka-port", "0", "--data-dir", t.TempDir()}, func(string) {})
	if code != 0 || strings.Count(log, "KAFKA_CFG_LISTENERS, KAFKA_LOG_DIRS") != 1 {
		t.Errorf("without --kafka-env: exit code %d:\n%s", code, log)
	}
}

// If the backslash were not unescaped, the rule would strip the s of sops and make it the super user.
func TestEscapesInAMappingRule(t *testing.T) {
	ca, s := certstest.New(t, "ca"), &secured{t: t, dir: t.TempDir()}
	t.Chdir(s.dir)
	s.write("ca.pem", ca.PEM)
	for _, name := range []string{"node", "ops", "sops"} {
		pair := ca.Server(name)
		s.write(name+".pem", pair.Key, pair.Cert)
	}
	file := s.write("server.properties", []byte(`listeners=SSL://127.0.0.1:0
ssl.keystore.location=node.pem
ssl.truststore.location=ca.pem
ssl.client.auth=required
ssl.principal.mapping.rules=RULE:^CN=[\\s]*([a-z]+).*$/$1/
authorizer.class.name=kafka.security.authorizer.AclAuthorizer
super.users=User:ops`))
	code, log := withNode(t, nil, []string{"--config", file}, func(addr string) {
		for user, allowed := range map[string]bool{"ops": true, "sops": false} {
			code, _, errs := s.run("", nil, "topic", "create", user, "-b", addr, "-X", "ssl.ca.location=ca.pem", "-X", "ssl.keystore.location="+user+".pem")
			if (code == 0) != allowed {
				t.Errorf("%s: exit code %d: %s", user, code, errs)
			}
		}
	})
	if code != 0 {
		t.Errorf("exit code %d:\n%s", code, log)
	}
}

func TestKafkaDataIsLeftUntouched(t *testing.T) {
	for _, file := range []struct{ name, content string }{
		{"meta.properties", "#\nnode.id=1\nversion=1\ncluster.id=x\n"},
		{"meta.properties", "version=0\r\nbroker.id=0\r\n"},
		{"recovery-point-offset-checkpoint", "0\n0\n"},
	} {
		s := &secured{t: t, dir: t.TempDir()}
		path := s.write(file.name, []byte(file.content))
		code, log := withNode(t, nil, []string{"--kafka-port", "0", "--data-dir", s.dir}, func(string) {})
		if code != command.ExitConfig || !strings.Contains(log, "kafka.import=true") {
			t.Errorf("%s: exit code %d:\n%s", file.name, code, log)
		}
		if _, _, errs := s.run("", nil, "config", "validate", "--data-dir", s.dir); !strings.Contains(errs, "Kafka's data") {
			t.Errorf("%s: config validate reports %q", file.name, errs)
		}
		entries, _ := os.ReadDir(s.dir)
		if content, _ := os.ReadFile(path); len(entries) != 1 || string(content) != file.content {
			t.Errorf("%s: the directory was changed: %v", file.name, entries)
		}
	}
}
