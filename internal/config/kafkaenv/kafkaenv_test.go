package kafkaenv

import (
	"fmt"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/txtar"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/config/kafkaconf"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
)

func load(t *testing.T, environ []string, files ...txtar.File) (*config.Config, error) {
	t.Helper()
	fsys := vfstest.NewMem()
	for _, f := range files {
		if err := fsys.MkdirAll(path.Dir(f.Name)); err != nil {
			t.Fatal(err)
		}
		file, err := fsys.Create(f.Name)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := file.WriteAt(f.Data, 0); err != nil {
			t.Fatal(err)
		}
		file.Close()
	}
	return config.Load(config.Sources{Mode: config.ByPeers, Environ: environ, Translator: Translator(kafkaconf.Host{Environ: environ, FS: fsys})})
}

// Each archive has the environment of a container, the expected properties, and the container's files.
func TestContainers(t *testing.T) {
	names, err := filepath.Glob("testdata/*.txtar")
	if err != nil || len(names) == 0 {
		t.Fatalf("no archives: %v", err)
	}
	for _, name := range names {
		t.Run(filepath.Base(name), func(t *testing.T) {
			archive, err := txtar.ParseFile(name)
			if err != nil {
				t.Fatal(err)
			}
			cfg, err := load(t, strings.Split(string(archive.Comment), "\n"), archive.Files[1:]...)
			if err != nil {
				t.Fatal(err)
			}
			for line := range strings.Lines(string(archive.Files[0].Data)) {
				property, want, _ := strings.Cut(strings.TrimSpace(line), "=")
				if v, ok := cfg.Lookup(property); !ok || v.Text != want {
					t.Errorf("%s = %s, want %s", property, v.Text, want)
				}
			}
			if report := fmt.Sprint(cfg.Notes()); strings.Contains(report, "hunter") {
				t.Errorf("the report shows a secret: %s", report)
			}
		})
	}
}

func TestRejections(t *testing.T) {
	const (
		tls  = "KAFKA_LISTENERS=SSL://:9092 "
		sasl = "KAFKA_CFG_LISTENERS=SASL_PLAINTEXT://:9092 "
		jaas = sasl + "KAFKA_OPTS=-D" + kafkaconf.JAASOption
	)
	for environ, want := range map[string]string{
		"KAFKA_NODE_ID=1 KAFKA_CFG_NODE_ID=2":                 "conflicts with KAFKA_CFG_NODE_ID",
		"KAFKA_NUM_PARTITIONS=many":                           "KAFKA_NUM_PARTITIONS: num.partitions=many",
		"KAFKA_SSL_CLIENT_AUHT=required":                      "did you mean ssl.client.auth?",
		"CHRONIK_LOG_DIR=/d":                                  "use data.dir",
		tls + "KAFKA_SSL_KEY_CREDENTIALS=hunter2":             "/etc/kafka/secrets",
		tls + "KAFKA_TLS_TYPE=DER":                            "must be JKS or PEM",
		tls + "KAFKA_OPTS=-Djdk.tls.server.protocols=TLSv1.3": "use ssl.enabled.protocols",
		sasl: "default password is not applied",
		sasl + "KAFKA_CLIENT_PASSWORDS=hunter2,b": "number of passwords (2)",
		sasl + `KAFKA_CLIENT_PASSWORDS=hunter2"`:  "double quote",

		jaas + "=/none":   "/none cannot be read",
		jaas + "=/client": "no KafkaServer section",
		jaas + "=/skipped KAFKA_CFG_SASL_ENABLED_MECHANISMS=GSSAPI": "a sufficient module before Krb5LoginModule",
		jaas + "=/slash KAFKA_CFG_SASL_ENABLED_MECHANISMS=GSSAPI":   "slash outside quotes",
		jaas + "=/unset": "system property",
	} {
		_, err := load(t, strings.Fields(environ),
			txtar.File{Name: "/client", Data: []byte("Client { M required; };")},
			txtar.File{Name: "/skipped", Data: []byte("KafkaServer { M sufficient; com.sun.security.auth.module.Krb5LoginModule required; };")},
			txtar.File{Name: "/slash", Data: []byte("KafkaServer { com.sun.security.auth.module.Krb5LoginModule required /a=b; };")},
			txtar.File{Name: "/unset", Data: []byte(`KafkaServer { M required user_a="${hunter2}"; };`)})
		if text := fmt.Sprint(err); !strings.Contains(text, want) || strings.Contains(text, "hunter2") {
			t.Errorf("%s: got %v, want %q", environ, err, want)
		}
	}
}

func TestBrokerVariablesIncludeThoseOfARegistry(t *testing.T) {
	for environ, want := range map[string]int{"SCHEMA_REGISTRY_API_KEY=k": 0, "SCHEMA_REGISTRY_LISTENERS=l SCHEMA_REGISTRY_DEBUG=true": 2} {
		if got := BrokerVariables(strings.Fields(environ)); len(got) != want {
			t.Errorf("%s: got %v", environ, got)
		}
	}
}

func TestBrokerVariables(t *testing.T) {
	want := []string{"KAFKA_BROKER_ID", "KAFKA_CFG_LISTENERS", "KAFKA_CLIENT_USERS", "KAFKA_OPTS"}
	got := BrokerVariables(strings.Fields(`KAFKA_BROKER_ID=1 KAFKA_CFG_LISTENERS=x KAFKA_CLIENT_USERS=a KAFKA_LOG_DIRS= CLUSTER_ID=x
		KAFKA_BROKERS=b KAFKA_HOME=/k KAFKA_PORT=tcp://10.0.0.1:9092 KAFKA_OPTS=-Djava.security.auth.login.config=/j`))
	if !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
