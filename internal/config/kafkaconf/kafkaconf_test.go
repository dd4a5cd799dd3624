package kafkaconf

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

const (
	combined = `node.id=0
process.roles=broker,controller
controller.listener.names=CTL
listeners=IN://:9092,CTL://:9093
advertised.listeners=IN://outside:9092
inter.broker.listener.name=IN
sasl.enabled.mechanisms=PLAIN
listener.security.protocol.map=IN:PLAINTEXT,CTL:PLAINTEXT
`
	oneVoter    = combined + "controller.quorum.voters=0@a:9093\n"
	threeVoters = combined + "controller.quorum.voters=0@a:9093,1@b:9093,2@c:9093\n"
	brokerOnly  = threeVoters + "node.id=4\nprocess.roles=broker\nlisteners=IN://10.0.0.4:9092\n"
	controller  = threeVoters + "process.roles=controller\nlisteners=CTL://:9093\n"
	trusted     = "ssl.truststore.location=ca.pem\n"
	mapping     = protocolMap + "="
)

// load loads a server.properties on host a. Each item of own is a variable, or a flag if it starts with -o.
func load(t *testing.T, content string, own ...string) (*config.Config, error) {
	t.Helper()
	t.Chdir(t.TempDir())
	src := config.Sources{Mode: config.ByPeers, File: "server.properties", Environ: own}
	if err := os.WriteFile(src.File, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, item := range own {
		if option, ok := strings.CutPrefix(item, "-o"); ok {
			name, value, _ := strings.Cut(option, "=")
			src.Flags = append(src.Flags, config.Setting{Name: name, Value: value, Flag: "-o"})
		}
	}
	src.Translator = Translator(Host{Name: "a", Environ: own, FS: vfs.OS{}})
	return config.Load(src)
}

func TestTranslations(t *testing.T) {
	const mapped = combined + "advertised.listeners=IN://a:9092,CTL://a:9094\n"
	for _, c := range []struct{ name, file, own, want string }{
		{"Java's syntax", "\\\n! note\r\nbroker.id 7\rlog.dirs : C\\:\\\\d\\u0061\\\n   ta \nnum.partitions=1\nnum.partitions=2", "", `node.id=7 data.dir=C:\data num.partitions=2`},
		{"Latin-1", "broker.rack=z\xfcrich", "", "broker.rack=zürich"},
		{"YAML of an earlier release", "broker.rack: 'a\\b' # note\n", "", `broker.rack=a\b bind.addr=127.0.0.1`},
		{"colons only", "broker.id: 3\nlog.dir: /d", "", "node.id=3 data.dir=/d"},
		{"one ZooKeeper broker", "broker.id=0\nzookeeper.connect=z:2181\nlog.dir=/x\nlog.dirs=/d,", "", "node.id=0 data.dir=/d bind.addr=* raft.addr="},
		{"ZooKeeper brokers with voters", "broker.id=2\nzookeeper.connect=z:2181\ncontroller.quorum.voters=1@a:7000,2@b:7001", "", "raft.addr=:7001 raft.advertised.host=b"},
		{"ZooKeeper brokers with peers", "broker.id=2\nzookeeper.connect=z:2181", "-opeers=1@a:5001", "raft.addr=0.0.0.0:5001"},
		{"host and port", "port=9000\nhost.name=10.0.0.1\nadvertised.host.name=h", "", "listeners=PLAINTEXT://10.0.0.1:9000 advertised.listeners=PLAINTEXT://h:9000"},
		{"old authorizer", "authorizer.class.name=kafka.security.authorizer.AclAuthorizer", "", "authorizer.class.name=" + config.StandardAuthorizer},
		{"timestamp difference", "log.message.timestamp.difference.max.ms=5", "", "log.message.timestamp.before.max.ms=5 log.message.timestamp.after.max.ms=5"},
		{
			"timestamp difference beside its successors",
			"log.message.timestamp.difference.max.ms=5\nlog.message.timestamp.before.max.ms=9223372036854775807\nlog.message.timestamp.after.max.ms=7",
			"", "log.message.timestamp.before.max.ms=5 log.message.timestamp.after.max.ms=7",
		},
		{"values of Kafka 3", "log.segment.bytes=14\nlog.retention.bytes=-2", "", "log.segment.bytes=1048576 log.retention.bytes=-1"},
		{"default pool size of Kafka 3.9", "remote.log.manager.expiration.thread.pool.size=-1", "", "remote.log.manager.expiration.thread.pool.size=10"},
		{
			"common pool size of Kafka 3.9", "remote.log.manager.copier.thread.pool.size=-1\nremote.log.manager.thread.pool.size=4",
			"", "remote.log.manager.copier.thread.pool.size=4",
		},
		{"negative retention", "log.retention.hours=-5\nlog.retention.minutes=-2", "", "log.retention.hours=-1 log.retention.minutes=-1"},
		{"threads of a listener", oneVoter + "listener.name.in.num.network.threads=4", "", "listener.name.in.num.network.threads=4"},
		{"metadata directory", "log.dirs=/d\nmetadata.log.dir=/m", "", "data.dir=/d kafka.metadata.dir=/m"},
		{"slow heartbeat", "broker.heartbeat.interval.ms=2000", "", "broker.session.timeout.ms=9000"},
		{"named provider", "broker.id=${e:ID}\nconfig.providers.e.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider", "ID=5", "node.id=5"},
		{"own sources win", "broker.id=3\nlog.dirs=/a,/b", "CHRONIK_NODE_ID=4 -odata.dir=/d", "node.id=4 data.dir=/d"},
		{"voters", threeVoters, "", "listeners=IN://:9092 raft.addr=:9093 raft.advertised.host=a peers=0@a:9093,1@b:9093,2@c:9093"},
		{"voter without a host", combined + "controller.quorum.voters=0@:9093", "", "peers=0@localhost:9093"},
		{"broker only", brokerOnly, "", "raft.addr=10.0.0.4:10092 raft.advertised.host="},
		{"controller only", controller + "log.dirs=/d\nmetadata.log.dir=/m", "", "listeners=LOCAL://127.0.0.1:0 admin.addr=127.0.0.1:9645 data.dir=/m"},
		{"only bootstrap server", combined + quorumServers + "=localhost:9093", "", "peers=0@localhost:9093 join="},
		{"first bootstrap server", combined + quorumServers + "=b.svc:9093,a.svc:9093", "", "peers=0@a.svc:9093 join=b.svc:9093 join.await.all=true"},
		{"later bootstrap server", combined + quorumServers + "=a:9093,a:9083", "", "peers= join=a:9083 raft.advertised.host=a"},
		{"mapped first server", mapped + quorumServers + "=a:9094,a:9095", "", "peers=0@a:9094 join=a:9095 raft.addr=:9093 raft.advertised.port=9094"},
		{"mapped beside the bound port", mapped + quorumServers + "=a:9093,a:9094", "", "peers= join=a:9093 raft.advertised.port=9094"},
		{"mapped voter", mapped + quorumVoters + "=0@a:9094,1@a:9093", "", "raft.addr=:9093 raft.advertised.port=9094"},
		{"mapped but not called", mapped + quorumVoters + "=0@a:9093,1@b:9093", "", "raft.advertised.port="},
		{"mapped with another host", mapped + quorumServers + "=a:9094,b:9094", "-oraft.advertised.host=inner", "raft.advertised.port="},
		{"mapped and alone", mapped + quorumServers + "=localhost:9093", "-oraft.advertised.port=9094", "peers=0@a:9094 join= raft.advertised.host=a"},
		{"mapped and listed twice", mapped + quorumServers + "=127.0.0.1:9093,a:9094", "", "peers=0@a:9094 join= raft.advertised.host=a"},
		{"mapped with a local address", mapped + quorumServers + "=127.0.0.1:9093,a:9090,a:9094", "", "peers= raft.advertised.host=a"},
		{"mapped explicitly", mapped + quorumServers + "=a:9093", "-oraft.advertised.port=9094", "peers= join=a:9093"},
		{
			"TLS controller listener", controller + trusted + mapping + "CTL:SSL\nlistener.name.ctl.ssl.keystore.location=k", "",
			mapping + "RAFT:SSL,LOCAL:SSL listener.name.raft.ssl.keystore.location=k listener.name.local.ssl.client.auth=required",
		},
		{
			"Kerberized controller", controller + trusted + mapping + "CTL:SASL_SSL\nlistener.name.ctl.sasl.enabled.mechanisms=GSSAPI", "",
			"local.listener.only.own.certificate=true",
		},
		{"controller with passwords", controller + trusted + mapping + "CTL:SASL_SSL", "", "local.listener.only.own.certificate=true"},
		{"controller with SASL and a separate Raft protocol", controller + trusted + mapping + "CTL:SASL_PLAINTEXT,RAFT:SSL", "", "local.listener.only.own.certificate=true"},
		{"controller with certificates", controller + trusted + mapping + "CTL:SSL", "", "local.listener.only.own.certificate=false"},
		{"TLS replication", threeVoters + trusted + mapping + "IN:SSL,CTL:PLAINTEXT", "", mapping + "IN:SSL,RAFT:SSL"},
		{"secured single node", oneVoter + mapping + "IN:SASL_PLAINTEXT,CTL:SASL_PLAINTEXT", "", "raft.addr= peers="},
		{"explicit plaintext", threeVoters + mapping + "IN:PLAINTEXT,CTL:SASL_PLAINTEXT,RAFT:PLAINTEXT", "", "raft.addr=:9093"},
	} {
		t.Run(c.name, func(t *testing.T) {
			cfg, err := load(t, c.file, strings.Fields(c.own)...)
			if err != nil {
				t.Fatal(err)
			}
			for pair := range strings.FieldsSeq(c.want) {
				name, want, _ := strings.Cut(pair, "=")
				if v, ok := cfg.Lookup(name); !ok || v.Text != want {
					t.Errorf("%s = %q, want %q", name, v.Text, want)
				}
			}
			if _, err := cfg.With(config.Dynamic{}); err != nil {
				t.Errorf("the result cannot be reconfigured: %v", err)
			}
		})
	}
}

func TestRejections(t *testing.T) {
	for file, want := range map[string]string{
		"\nlog.dirs=":                                             "server.properties:2: log.dirs: is empty",
		"log.dirs=${env:NONE}":                                    "NONE is not set",
		"log.retention.ms=":                                       "is empty",
		"listeners=":                                              "is empty",
		"broker.id=1\nnode.id=2":                                  "differs from node.id",
		"broker.rack=\\u12":                                       "four hexadecimal digits",
		"zookeeper.connect=z\nbroker.id=2":                        "set controller.quorum.voters",
		"zookeeper.connect=z\nmin.insync.replicas=2":              "set controller.quorum.voters",
		"ssl.client.auht=required":                                "did you mean ssl.client.auth?",
		"min.insnyc.replicas=2":                                   "did you mean min.insync.replicas?",
		"listener.name.x.ssl.client.auth=required":                "unknown listener X",
		"authorizer.class.name=com.example.Own":                   "custom authorizers",
		"create.topic.policy.class.name=Own":                      "safeguard",
		"confluent.log.placement.constraints={}":                  "safeguard",
		"confluent.value.schema.validation=true":                  "topic alter TOPIC -c confluent.value.schema.validation=true",
		"config.providers.vault.class=Own":                        "custom config providers",
		"ssl.keystore.key=begin\nhunter2==":                       ":2: is not of the form name=value",
		oneVoter + "listeners=CTL://:9093":                        "only controller listeners",
		oneVoter + "listeners=IN:9092":                            "invalid listener",
		threeVoters + mapping + "IN:PLAINTEXT,CLT:SSL":            "no entry for the controller listener",
		threeVoters + mapping + "IN:PLAINTEXT,CTL:SASL_PLAINTEXT": "do not use SASL",
		threeVoters + mapping + "IN:SASL_PLAINTEXT,CTL:PLAINTEXT": "do not use SASL",
		threeVoters + mapping + "IN:SSL,CTL:SSL":                  "no trust store",

		oneVoter + mapping + "IN:SSL,CTL:SASL_PLAINTEXT\nraft.addr=:9093":                               "do not use SASL",
		brokerOnly + trusted + mapping + "IN:SSL,CTL:PLAINTEXT":                                         "the controllers use plaintext",
		threeVoters + trusted + mapping + "IN:SSL,CTL:SASL_SSL\nssl.endpoint.identification.algorithm=": "could act as a node",
	} {
		_, err := load(t, file)
		if text := fmt.Sprint(err); !strings.Contains(text, want) || strings.Contains(text, "hunter2") {
			t.Errorf("%s\ngot %v, want %q", file, err, want)
		}
	}
}
