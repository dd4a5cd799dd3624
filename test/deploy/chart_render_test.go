//go:build deploy && linux

package deploy

import (
	"cmp"
	"crypto/x509"
	"encoding/json"
	"errors"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/chronik-stream/chronik/internal/security/certs/certstest"
)

// switches lists the alternatives for each switch of the chart.
var switches = [][]string{
	{"replicas=0", "replicas=1", "replicas=2", "replicas=3", "replicas=5"},
	{"tls.secretName=", "tls.secretName=s", "tls.secretName=s,tls.clientAuth=requested", mutualTLS},
	{"sasl.secretName=,console.allowAnonymous=true", "sasl.secretName=s", "sasl.secretName=s,sasl.superUsers={User:ops}"},
	{"external.enabled=false", "external.enabled=true", `external.enabled=true,external.type=LoadBalancer,external.host=k-{id}.example.com`},
	{"rack.enabled=false", "rack.spread=preferred", "rack.spread=required"},
	{"console.enabled=false", "console.enabled=true"},
	{"monitoring.serviceMonitor=false", scraped},
	{"monitoring.alerts=false", "monitoring.alerts=true"},
	{"networkPolicy.enabled=false", "networkPolicy.enabled=true"},
	{"podDisruptionBudget.enabled=false", "podDisruptionBudget.enabled=true"},
	{"antiAffinity=preferred", "antiAffinity=required"},
	{"updateStrategy=RollingUpdate", "updateStrategy=OnDelete"},
	{"scaleDownCheck=auto", "scaleDownCheck=always", "scaleDownCheck=never"},
	{"storage.volumes=null", "storage.volumes=3"},
	{"maintenanceNodes=null", "maintenanceNodes={0}"},
	{"schemaRegistry=null", "schemaRegistry.enabled=true"},
	{"tieredStorage=null", "tieredStorage.url=s3://b,serviceAccountName=s,backup.enabled=true", "tieredStorage.url=s3://b,tieredStorage.secretName=s,tieredStorage.caSecretName=s"},
	{"kerberos=null", kerberos},
	{"mirroring=null", "mirroring.secretName=s"},
	{"restore=null", "restore.from=s3://b,restore.point=7", "restore.from=s3://b,restore.clusterId=c,restore.allowPartial=true,restore.secretName=s,restore.caSecretName=s"},
}

const (
	mutualTLS = "tls.secretName=s,tls.clientAuth=required"
	scraped   = "monitoring.serviceMonitor=true,monitoring.secretName=s"
	kerberos  = "kerberos.secretName=s,kerberos.realm=EXAMPLE.COM"
)

// rejected reports whether the chart rejects a combination by design.
func rejected(row []string) bool {
	has := func(value string) bool { return slices.Contains(row, value) }
	return has(mutualTLS) && has("console.enabled=true") ||
		has(kerberos) && (has("sasl.secretName=,console.allowAnonymous=true") || has("external.enabled=true")) ||
		has(scraped) && has("tls.secretName=") && strings.Contains(strings.Join(row, ","), "sasl.secretName=s")
}

// pairwise returns a few combinations of the switches that together contain every permitted pair of alternatives.
func pairwise() (rows [][]string) {
	missing := map[[2]string]bool{}
	for i, alternatives := range switches {
		for _, a := range alternatives {
			for _, b := range slices.Concat(switches[i+1:]...) {
				if !rejected([]string{a, b}) {
					missing[[2]string{a, b}] = true
				}
			}
		}
	}
	newPairs := func(row []string) (pairs [][2]string) {
		for i, a := range row {
			for _, b := range row[i+1:] {
				if pair := [2]string{a, b}; missing[pair] {
					pairs = append(pairs, pair)
				}
			}
		}
		return pairs
	}
	for random := rand.New(rand.NewPCG(1, 1)); len(missing) > 0; {
		candidates := make([][]string, 200)
		for i := range candidates {
			for _, alternatives := range switches {
				candidates[i] = append(candidates[i], alternatives[random.IntN(len(alternatives))])
			}
		}
		best := slices.MaxFunc(slices.DeleteFunc(candidates, rejected), func(a, b []string) int {
			return cmp.Compare(len(newPairs(a)), len(newPairs(b)))
		})
		for _, pair := range newPairs(best) {
			delete(missing, pair)
		}
		rows = append(rows, best)
	}
	return rows
}

// renderNode returns the configuration file and the container of a node.
func renderNode(t *testing.T, flags ...string) (config string, node container) {
	t.Helper()
	documents := yaml.NewDecoder(strings.NewReader(helm.with("template", "chronik", chart, imageValues).run(t, flags...)))
	for {
		var object struct {
			Kind string
			Data map[string]string
			Spec struct{ Template any }
		}
		err := documents.Decode(&object)
		if errors.Is(err, io.EOF) {
			return config, node
		}
		must(t, err)
		switch object.Kind {
		case "ConfigMap":
			config = object.Data["chronik.yaml"]
		case "StatefulSet":
			var p pod
			template, err := json.Marshal(object.Spec.Template)
			must(t, errors.Join(err, json.Unmarshal(template, &p)))
			node = p.Spec.Containers[0]
		}
	}
}

func TestChartCombinations(t *testing.T) {
	t.Setenv("KUBECONFIG", t.TempDir()+"/none")
	ca := certstest.New(t, "chronik")
	issued := ca.Issue(&x509.Certificate{
		DNSNames:    []string{"*.chronik-nodes.default.svc.cluster.local"},
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	})
	onHost := strings.NewReplacer(
		"/etc/chronik/tls", writeFiles(t, map[string][]byte{"ca.crt": ca.PEM, "tls.crt": issued.Cert, "tls.key": issued.Key}),
		"/etc/chronik/sasl", writeFiles(t, map[string][]byte{"username": []byte("admin"), "password": []byte(password)}),
		"/etc/chronik/store-ca", writeFiles(t, map[string][]byte{"ca.crt": ca.PEM}),
		"/etc/chronik/restore-ca", writeFiles(t, map[string][]byte{"ca.crt": ca.PEM}),
		"/etc/chronik/config", ".",
		"/var/lib/kafka", t.TempDir(),
		"chronik-server raft-cluster", unpackArchive(t)[0]+" config validate")
	labels := map[string]string{"apps.kubernetes.io/pod-index": "0", "topology.kubernetes.io/zone": "a"}

	for _, row := range pairwise() {
		config, node := renderNode(t, "--set="+strings.Join(row, ","))
		shell := command{"env", "-C", writeFiles(t, map[string][]byte{"chronik.yaml": []byte(onHost.Replace(config))})}
		for _, variable := range node.environ(labels) {
			shell = shell.with(onHost.Replace(variable))
		}
		script := strings.TrimPrefix(strings.Join(node.Command, " "), "bash -c ")
		if _, err := shell.try("bash", "-c", onHost.Replace(script)); err != nil {
			t.Errorf("%v: %v", row, err)
		}
	}
}

func TestChartLargeNumbers(t *testing.T) {
	t.Setenv("KUBECONFIG", t.TempDir()+"/none")
	values := func(number string) string {
		return "--values=" + writeFiles(t, map[string][]byte{"v.yaml": []byte("config: {log.retention.ms: " + number + "}")}) + "/v.yaml"
	}
	for _, number := range []string{"-1", "9007199254740991", `"9007199254740993"`, "9223372036854775807"} {
		config, _ := renderNode(t, values(number))
		contains(t, config, "log.retention.ms: "+number+"\n")
	}
	helm.fails(t, "put it in quotes", "template", chart, imageValues, values("9007199254740993"))
}

// A key with only comments below it is null, and Helm then drops its default.
func TestChartEmptyCollections(t *testing.T) {
	t.Setenv("KUBECONFIG", t.TempDir()+"/none")
	config, _ := renderNode(t, "--set=config=null,podLabels=null,podAnnotations=null,monitoring.labels=null,sasl.superUsers=null",
		"--set=sasl.secretName=s,scaleDownCheck=always")
	contains(t, config, "super.users: User:$")
}

func TestChartAppliesClientAuthUnderConfig(t *testing.T) {
	t.Setenv("KUBECONFIG", t.TempDir()+"/none")
	const required = `--set=tls.secretName=s,config.ssl\.client\.auth=required`
	config, _ := renderNode(t, required)
	contains(t, config, "listener.name.internal.ssl.client.auth: required")
	for _, other := range []string{"sasl.secretName=s", `config.listener\.name\.internal\.ssl\.client\.auth=none`} {
		config, _ := renderNode(t, required, "--set="+other)
		contains(t, config, "listener.name.internal.ssl.client.auth: none")
	}
}

func TestChartLetsTheRegistryAcceptTheCertificatesOfAListener(t *testing.T) {
	t.Setenv("KUBECONFIG", t.TempDir()+"/none")
	const internal, external = `config.listener\.name\.internal\.ssl\.client\.auth=`, `config.listener\.name\.external\.ssl\.client\.auth=`
	for values, want := range map[string]string{
		internal + "required":                         "requested",
		internal + "requested":                        "requested",
		internal + "NONE":                             "none",
		internal + "required,sasl.secretName=s":       "none",
		internal + "required,tls.clientAuth=required": "required",
		external + "required":                         "none",
		external + "required,external.enabled=true":   "requested",
	} {
		config, _ := renderNode(t, "--set=tls.secretName=s,schemaRegistry.enabled=true,"+values)
		contains(t, config, "listener.name.registry.ssl.client.auth: "+want)
	}
}

func TestChartNamesTheRegistryForCommandsInAPod(t *testing.T) {
	t.Setenv("KUBECONFIG", t.TempDir()+"/none")
	_, node := renderNode(t, "--set=tls.secretName=s,schemaRegistry.enabled=true")
	environ := node.environ(map[string]string{"apps.kubernetes.io/pod-index": "1"})
	contains(t, strings.Join(environ, "\n"), "CHRONIK_CLIENT_SCHEMA_REGISTRY_URL=https://chronik-1.chronik-nodes.")
}

func TestChartWarnsOfReplacedSuperUsers(t *testing.T) {
	t.Setenv("KUBECONFIG", t.TempDir()+"/none")
	notes := helm.run(t, "install", "--dry-run=client", "chronik", chart, imageValues, `--set=sasl.secretName=s,config.super\.users=User:ops`)
	contains(t, notes, "set sasl.superUsers instead")
}

func TestChartNumericNamespace(t *testing.T) {
	t.Setenv("KUBECONFIG", t.TempDir()+"/none")
	rendered := helm.with("template", "chronik", chart, imageValues).run(t, "--namespace=123", "--set=external.enabled=true,"+
		"console.enabled=true,console.allowAnonymous=true,monitoring.serviceMonitor=true,monitoring.alerts=true,scaleDownCheck=always")
	contains(t, rendered, `namespace: "123"`)
	if strings.Contains(rendered, "namespace: 123") {
		t.Errorf("a namespace is rendered as a number:\n%s", rendered)
	}
}

func TestChartBackupValues(t *testing.T) {
	t.Setenv("KUBECONFIG", t.TempDir()+"/none")
	for point, want := range map[string]string{"12345678": `"12345678"`, "2026-03-01T12:00:00Z": `"2026-03-01T12:00:00Z"`} {
		values := writeFiles(t, map[string][]byte{"v.yaml": []byte("restore: {from: 's3://b', point: " + point + "}")})
		config, _ := renderNode(t, "--values="+values+"/v.yaml")
		contains(t, config, "restore.point: "+want+"\n")
	}
	helm.fails(t, "requires an object store", "template", chart, imageValues, "--set=backup.enabled=true")
	helm.fails(t, "require restore.from", "template", chart, imageValues, "--set=restore.point=7")
}

func TestChartKerberos(t *testing.T) {
	t.Setenv("KUBECONFIG", t.TempDir()+"/none")
	rendered := helm.run(t, "install", "chronik", chart, imageValues, "--dry-run=client", "--set=sasl.secretName=s,kerberos.secretName=keytab,kerberos.realm=R")
	contains(t, rendered, `{secretName: "keytab", defaultMode: 0440}`)
	contains(t, rendered, "Kerberos clients must connect to the nodes instead, such as chronik-0.chronik-nodes.")

	rendered = helm.run(t, "template", "chronik", chart, imageValues, "--namespace=kafka", "--set=sasl.secretName=s,"+kerberos,
		"--set=clusterDomain=Cluster.Local.,external.enabled=true,external.host=Kafka-{id}.Example.com.")
	contains(t, rendered, "kafka/kafka-$(CHRONIK_NODE_ID).example.com@EXAMPLE.COM",
		"kafka/chronik-$(CHRONIK_NODE_ID).chronik-nodes.kafka.svc.cluster.local@EXAMPLE.COM")
}
