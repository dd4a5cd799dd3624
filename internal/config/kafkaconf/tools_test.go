package kafkaconf

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

// salvage loads a server.properties on host a, whose directory /kafka holds Kafka's data.
func salvage(t *testing.T, content string) *Salvaged {
	t.Helper()
	file := filepath.Join(t.TempDir(), "server.properties")
	writeFile(t, file, content)
	host := Host{Name: "a", FS: vfs.OS{}, FromKafka: func(dir string) bool { return dir == "/kafka" }}
	return Salvage(config.Sources{Mode: config.ByPeers, File: file, Translator: Translator(host)})
}

func writeFile(t *testing.T, path, content string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
}

// wantValues requires a valid configuration with some values.
func wantValues(t *testing.T, s *Salvaged, want map[string]string) {
	t.Helper()
	if len(s.Errors) > 0 {
		t.Fatal([]error(s.Errors))
	}
	for name, text := range want {
		if v, _ := s.Config.Lookup(name); v.Text != text {
			t.Errorf("%s = %q, want %q", name, v.Text, text)
		}
	}
}

func TestDirectoryOfApplicationLogs(t *testing.T) {
	const logs = "logs.dir=/opt/bitnami/kafka/logs\n"
	wantValues(t, salvage(t, logs+"log.dir=/new"), map[string]string{"data.dir": "/new"})
	if s := salvage(t, logs); !strings.Contains(fmt.Sprint(s.Errors), "did you mean log.dir") {
		t.Errorf("without a data directory: %v", s.Errors)
	}
}

func TestUnknownNamesDoNotStopANodeFromKafka(t *testing.T) {
	for _, line := range []string{"ssl.client.auht=required", "acl.audit=on", "listener.name.x.ssl.client.auth=required", "hunter2=="} {
		if s := salvage(t, "log.dirs=/new\n"+line); len(s.Errors) == 0 {
			t.Errorf("a new node accepts %s", line)
		}
		s := salvage(t, "log.dirs=/kafka\n"+line)
		wantValues(t, s, nil)
		if ignored := s.Config.WithoutEffect(); len(ignored) != 1 || strings.Contains(fmt.Sprint(s.Config.Notes()), "hunter2") {
			t.Errorf("%s: ignored %v, notes %v", line, ignored, s.Config.Notes())
		}
	}
	if s := salvage(t, "log.dirs=/kafka\ncreate.topic.policy.class.name=Own"); len(s.Errors) == 0 {
		t.Error("a policy that Kafka enforces is ignored")
	}
}

// secretStores takes the stores of the controller listener from Kubernetes Secrets, as Strimzi does.
const secretStores = controller + `log.dirs=/kafka
listener.security.protocol.map=CTL:SSL
config.providers=k8s
config.providers.k8s.class=io.strimzi.kafka.KubernetesSecretConfigProvider
listener.name.ctl.ssl.client.auth=required
listener.name.ctl.ssl.keystore.key=${k8s:prod/pool-0:pool-0.key}
listener.name.ctl.ssl.keystore.certificate.chain=${k8s:prod/pool-0:pool-0.crt}
listener.name.ctl.ssl.truststore.certificates=${k8s:prod/trust:*.crt}
`

func mountSecrets(t *testing.T) (setting string) {
	dir := t.TempDir()
	for name, value := range map[string]string{
		"pool-0/pool-0.key": "key\n", "pool-0/pool-0.crt": "chain",
		"trust/new.crt": "new\n", "trust/old.crt": "old", "trust/ca.key": "other", "trust/..data.crt": "other",
	} {
		writeFile(t, filepath.Join(dir, "prod", name), value)
	}
	return "config.providers.k8s.param.mount.path=" + filepath.ToSlash(dir) + "\n"
}

func TestKubernetesSecretsAreReadFromVolumes(t *testing.T) {
	wantValues(t, salvage(t, secretStores+mountSecrets(t)), map[string]string{
		"listener.name.raft.ssl.keystore.key":            "key",
		"listener.name.raft.ssl.truststore.certificates": "new\nold",
	})
	s := salvage(t, secretStores)
	for _, object := range []string{"prod/pool-0", "prod/trust"} {
		if want := "mount the Secret " + object + " at " + filepath.Join("/mnt/secrets", object); !strings.Contains(fmt.Sprint([]error(s.Errors)), want) {
			t.Errorf("got %v, want %q", []error(s.Errors), want)
		}
	}
	if s.Config == nil || s.Faithful {
		t.Errorf("configuration: %t, faithful: %t", s.Config != nil, s.Faithful)
	}
}

func TestTheMountPathIsNotReportedAsIgnored(t *testing.T) {
	for _, n := range salvage(t, secretStores+mountSecrets(t)).Config.Notes() {
		if strings.HasSuffix(n.Name, ".mount.path") && n.Outcome != config.Translated {
			t.Errorf("%s is %v: %s", n.Name, n.Outcome, n.Detail)
		}
	}
}

func TestRaftTLSSettingsCompleteAConfiguration(t *testing.T) {
	const data, sasl = "log.dirs=/kafka\n", mapping + "IN:SASL_PLAINTEXT,CTL:SASL_PLAINTEXT\n"
	for _, c := range []struct{ name, file, mappings string }{
		{"combined", threeVoters + data + sasl, "IN:SASL_PLAINTEXT,CTL:SASL_PLAINTEXT"},
		{"broker", brokerOnly + data + sasl, "IN:SASL_PLAINTEXT,CTL:SASL_PLAINTEXT"},
		{"plaintext controller", controller + data + mapping + "CTL:PLAINTEXT,RAFT:PLAINTEXT\n", "CTL:PLAINTEXT"},
		{"inline keys", secretStores + mountSecrets(t) + "ssl.endpoint.identification.algorithm=\n", "CTL:SSL"},
		{
			"no map", strings.ReplaceAll(controller, mapping, "#") + data,
			"PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT,SASL_SSL:SASL_SSL,CTL:PLAINTEXT",
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			lines := salvage(t, c.file).RaftTLSSettings("/tls/node.pem", "/tls/ca.pem")
			if want := mapping + c.mappings + ",RAFT:SSL"; !slices.Contains(lines, want) {
				t.Errorf("%q lacks %s", lines, want)
			}
			s := salvage(t, c.file+strings.Join(lines, "\n"))
			wantValues(t, s, map[string]string{
				"listener.name.raft.ssl.keystore.location":                 "/tls/node.pem",
				"listener.name.raft.ssl.keystore.key":                      "",
				"listener.name.raft.ssl.truststore.certificates":           "",
				"listener.name.raft.ssl.endpoint.identification.algorithm": "https",
			})
			if !s.Config.PortProtocol(config.RaftListener).TLS() {
				t.Error("the Raft port is plaintext")
			}
		})
	}
}

func TestAListenerNamedRaftIsRecognized(t *testing.T) {
	const data, sasl = "log.dirs=/kafka\n", mapping + "IN:SASL_PLAINTEXT,CTL:SASL_PLAINTEXT"
	for _, node := range []string{threeVoters, brokerOnly} {
		if salvage(t, node+data+sasl+",RAFT:PLAINTEXT\n").HasRaftListener() {
			t.Errorf("the Raft port's mapping counts as a listener in %q", node)
		}
		s := salvage(t, strings.ReplaceAll(node+data+sasl, "CTL", "RAFT"))
		if errs := fmt.Sprint([]error(s.Errors)); !s.HasRaftListener() || !strings.Contains(errs, RenameAdvice) {
			t.Errorf("%q: recognized: %t, errors: %s", node, s.HasRaftListener(), errs)
		}
	}
}

func TestSalvage(t *testing.T) {
	const node = threeVoters + "log.dirs=/kafka\n"
	for _, c := range []struct {
		name, lines       string
		errors            []string
		located, faithful bool
	}{
		{"valid", "", nil, true, true},
		{"SASL between nodes", mapping + "IN:PLAINTEXT,CTL:SASL_PLAINTEXT", []string{"kafka secure"}, true, true},
		{"hidden error", "num.partitions=x\nlog.retention.ms=0", []string{"num.partitions", "would retain no records"}, true, true},
		{"invalid listener", "advertised.listeners=IN:9092", []string{"advertised.listeners"}, true, false},
		{"conflict with a default", "group.max.session.timeout.ms=1", []string{"group.min.session.timeout.ms"}, true, true},
		{"conflict with Kafka's default", "broker.heartbeat.interval.ms=4000", []string{"9000 is less"}, true, true},
		{"no directory", "log.dirs=", []string{"is empty"}, false, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := salvage(t, node+c.lines)
			for _, want := range c.errors {
				if !strings.Contains(fmt.Sprint([]error(s.Errors)), want) {
					t.Errorf("got %v, want %q", []error(s.Errors), want)
				}
			}
			if located := s.Config != nil && s.Config.DataDir == "/kafka"; located != c.located || s.Faithful != c.faithful {
				t.Errorf("located: %t, faithful: %t, errors: %v", located, s.Faithful, []error(s.Errors))
			}
		})
	}
}
