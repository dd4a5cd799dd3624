//go:build deploy && linux

package deploy

import (
	"crypto/x509"
	"fmt"
	"net"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/security/certs/certstest"
)

const (
	password    = "a,b]c=d e$f"
	chart       = top + "/deploy/helm/chronik"
	imageValues = "--set=image.repository=docker.io/library/chronik,image.tag=latest"
)

// inPod is the command line after "kubectl exec chronik-0".
var inPod = podman.with("exec", "chronik-0", "chronik-server")

// upgrade installs or upgrades a chart. The pods keep running meanwhile, because Helm waits for its hooks.
func (r *podRunner) upgrade(chart string, values ...string) error {
	upgrade := helm.with("upgrade", "--install", "--reuse-values", "-n", r.namespace, "chronik", chart, imageValues)
	for _, value := range values {
		flag := "--set"
		if strings.HasSuffix(value, "=[]") {
			flag = "--set-json"
		}
		upgrade = upgrade.with(flag, value)
	}
	done := make(chan error, 1)
	go func() {
		_, err := upgrade.try()
		done <- err
	}()
	for {
		select {
		case err := <-done:
			r.refreshConfigMaps()
			return err
		case <-time.After(time.Second):
			_, _ = r.sync() // pods need not be ready yet
		}
	}
}

// release upgrades to the current chart, and waits for the given number of pods.
func (r *podRunner) release(pods int, values ...string) {
	r.t.Helper()
	must(r.t, r.upgrade(chart, values...))
	r.awaitRollout(pods)
}

// awaitRollout waits until the given number of pods is up to date and ready.
func (r *podRunner) awaitRollout(pods int) {
	r.t.Helper()
	eventually(r.t, func() error {
		got, err := r.sync()
		if err != nil {
			return err
		}
		if status := r.kubectl.run(r.t, "rollout", "status", "--watch=false", "statefulset/chronik"); got != pods || strings.Contains(strings.ToLower(status), "waiting") {
			return fmt.Errorf("%d of %d pods: %s", got, pods, status)
		}
		return nil
	})
}

// awaitRacks waits until the given number of nodes run and hold replicas, and returns their distinct racks.
func awaitRacks(t *testing.T, nodes int) (racks []string) {
	t.Helper()
	eventually(t, func() error {
		var list struct {
			Rebalancing bool
			Nodes       []struct {
				Rack     string
				Running  bool
				Replicas int
			}
		}
		inPod.decode(t, &list, "node", "list", "--format=json", "--timeout=1m")
		racks = nil
		for _, n := range list.Nodes {
			if n.Running && n.Replicas > 0 {
				racks = append(racks, n.Rack)
			}
		}
		if len(racks) != nodes || list.Rebalancing {
			return fmt.Errorf("want %d balanced nodes, got %+v", nodes, list)
		}
		return nil
	})
	slices.Sort(racks)
	return slices.Compact(racks)
}

func TestChart(t *testing.T) {
	startControlPlane(t)
	t.Run("secured", testSecuredRelease)
	t.Run("operations", testOperations)
	t.Run("single node grows", func(t *testing.T) {
		r := newPodRunner(t, "plain")
		var records ledger
		r.release(1, "replicas=1")
		records.exchange(t, inPod)
		r.release(3, "replicas=3", "scaleDownCheck=always")
		awaitRacks(t, 3)
		records.exchange(t, inPod)
	})
	t.Run("load balancers", func(t *testing.T) {
		helm.run(t, "install", "events", chart, imageValues, "--values=testdata/load-balancers.yaml")
		helm.run(t, "upgrade", "events", chart, "--reuse-values", "--set=replicas=0")
		contains(t, kubectl.run(t, "get", "service", "events-chronik-2-external", "-o=yaml"), "kafka-2.example.com", "192.0.2.0/24")
		contains(t, kubectl.run(t, "get", "configmap", "events-chronik", "-o=yaml"), "log.retention.bytes: 107374182400\n", "replace.disk.auto: false")
	})
}

// createSecrets returns a client outside Kubernetes that uses the secrets.
func createSecrets(t *testing.T, r *podRunner) command {
	t.Helper()
	ca := certstest.New(t, "chronik")
	issued := ca.Issue(&x509.Certificate{
		DNSNames:    []string{"*.chronik-nodes.secured.svc.cluster.local", "chronik-nodes.secured.svc.cluster.local", "chronik.secured.svc.cluster.local"},
		IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	})
	dir := writeFiles(t, map[string][]byte{"ca.crt": ca.PEM, "tls.crt": issued.Cert, "tls.key": issued.Key})
	r.kubectl.run(t, "create", "secret", "generic", "tls", "--from-file="+dir)
	r.kubectl.run(t, "create", "secret", "generic", "admin", "--from-literal=username=admin", "--from-literal=password="+password)
	return command{
		"env", "CHRONIK_BOOTSTRAP_SERVER=127.0.0.1:31092,127.0.0.1:31093", "CHRONIK_CLIENT_SSL_TRUSTSTORE_LOCATION=" + dir + "/ca.crt",
		"CHRONIK_CLIENT_SASL_USERNAME=admin", "CHRONIK_CLIENT_SASL_PASSWORD=" + password,
	}.with(unpackArchive(t)...)
}

func testSecuredRelease(t *testing.T) {
	r := newPodRunner(t, "secured")
	outside := createSecrets(t, r)
	var records ledger
	var stopped []string
	r.stopped = func(pod string) {
		stopped = append(stopped, pod)
		records.exchange(t, outside)
	}

	t.Log("three nodes form a cluster")
	r.release(3, "tls.secretName=tls", "sasl.secretName=admin", "external.enabled=true",
		"monitoring.serviceMonitor=true", "monitoring.alerts=true", "monitoring.secretName=admin")
	records.exchange(t, inPod, outside)
	outside.fails(t, "password", "topic", "list", "-X", "sasl.password=wrong")
	if racks := awaitRacks(t, 3); !slices.Equal(racks, []string{"a", "b", "c"}) {
		t.Errorf("the racks are %q", racks)
	}
	r.kubectl.await(t, "wait", "pdb/chronik", "--for=jsonpath={.status.disruptionsAllowed}=1")
	contains(t, r.kubectl.run(t, "get", "servicemonitor,prometheusrule", "-o=yaml"), "scheme: https", "ChronikNodeDown")

	helm.fails(t, "cannot switch it to PLAINTEXT", "upgrade", "-n", r.namespace, "chronik", chart, imageValues)

	t.Log("a fourth node joins, and no pod restarts")
	r.release(4, "replicas=4")
	awaitRacks(t, 4)
	records.exchange(t, outside)

	t.Log("it leaves only as the notes describe")
	contains(t, fmt.Sprint(r.upgrade(chart, "replicas=3")), "pre-upgrade hooks failed")
	contains(t, r.jobOutput, "first run: chronik-server node remove 3")
	inPod.run(t, "node", "remove", "3", "--yes")
	podman.run(t, "wait", "chronik-3")
	r.release(3, "replicas=3")
	r.kubectl.run(t, "delete", "pvc", "data-chronik-3")

	t.Log("a new configuration replaces one pod at a time")
	r.release(3, `config.num\.partitions=7`)
	if want := []string{"chronik-3", "chronik-2", "chronik-1", "chronik-0"}; !slices.Equal(stopped, want) {
		t.Errorf("stopped %v, want %v", stopped, want)
	}
	contains(t, inPod.run(t, "topic", "create", "clicks"), "7 partitions")

	t.Log("the removed ID joins again, and the console starts")
	r.release(5, "replicas=4", "console.enabled=true")
	awaitRacks(t, 4)
	records.exchange(t, outside)
	signInToConsole(t, r)
}

func signInToConsole(t *testing.T, r *podRunner) {
	t.Helper()
	name := r.kubectl.run(t, "get", "pods", "-l=app.kubernetes.io/name=chronik-console", "-o=jsonpath={.items[0].metadata.name}")
	console := "http://" + r.pods[name].address + ":8080"
	jar, err := cookiejar.New(nil)
	must(t, err)
	browser := &http.Client{Jar: jar}
	form := url.Values{"user": {"admin"}, "password": {password}}
	request, err := http.NewRequest(http.MethodPost, console+"/sign-in", strings.NewReader(form.Encode()))
	must(t, err)
	request.Header = http.Header{"Origin": {console}, "Content-Type": {"application/x-www-form-urlencoded"}}
	response, err := browser.Do(request)
	must(t, err)
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		t.Fatalf("sign-in: %s", response.Status)
	}
	awaitConsole(t, browser, console)
}

func TestChartValues(t *testing.T) {
	t.Setenv("KUBECONFIG", t.TempDir()+"/none")
	helm.run(t, "lint", "--strict", chart, imageValues)
	contains(t, helm.run(t, "show", "chart", chart), "appVersion: "+unpackArchive(t).run(t, "version", "--format=name"))
	helm.fails(t, "image.repository is required", "template", chart)
	for values, message := range map[string]string{
		"replica=3":                    "'replica' not allowed",
		"console.enabled=true":         "console.allowAnonymous",
		"maintenanceNodes={3}":         "does not exist",
		"replicas=-1":                  "minimum",
		"tls.enabled=true":             "'enabled' not allowed",
		"tls.clientAuth=required":      "requires tls.secretName",
		"tls.secretName=s,replicas=33": "raise maxReplicas",

		"external.enabled=true,external.type=LoadBalancer": "external.host",
		"sasl.secretName=s,monitoring.serviceMonitor=true": "monitoring.secretName",
	} {
		helm.fails(t, message, "template", chart, imageValues, "--set="+values)
	}
}
