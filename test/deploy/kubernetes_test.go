//go:build deploy && linux

package deploy

import (
	"crypto/x509"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/security/certs/certstest"
)

var kubectl, helm = command{"kubectl"}, command{"helm"}

// writeFiles returns a new directory with the given files.
func writeFiles(t *testing.T, files map[string][]byte) string {
	t.Helper()
	dir := t.TempDir()
	for name, content := range files {
		must(t, os.WriteFile(filepath.Join(dir, name), content, 0o644))
	}
	return dir
}

func apply(t *testing.T, format string, args ...any) {
	t.Helper()
	kubectl.run(t, "apply", "-f", writeFiles(t, map[string][]byte{"objects.yaml": fmt.Appendf(nil, format, args...)}))
}

const kubeconfig = `
current-context: test
contexts: [{name: test, context: {cluster: test, user: test}}]
clusters: [{name: test, cluster: {server: "https://127.0.0.1:6443", certificate-authority: ca.crt}}]
users: [{name: test, user: {token: test}}]
`

// startControlPlane runs Kubernetes without kubelets, and points kubectl and helm at it.
func startControlPlane(t *testing.T) {
	t.Helper()
	ca := certstest.New(t, "kubernetes")
	server := ca.Issue(&x509.Certificate{IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}})
	dir := writeFiles(t, map[string][]byte{
		"ca.crt": ca.PEM, "tls.crt": server.Cert, "tls.key": server.Key,
		"tokens": []byte("test,admin,1,system:masters\n"), "kubeconfig": []byte(kubeconfig),
	})
	t.Setenv("KUBECONFIG", dir+"/kubeconfig")
	t.Setenv("KUBECACHEDIR", dir+"/cache")

	command{"etcd"}.start(t, "--data-dir="+dir+"/etcd", "--unsafe-no-fsync")
	command{"kube-apiserver"}.start(t, "--etcd-servers=http://127.0.0.1:2379", "--watch-cache=false",
		"--bind-address=127.0.0.1", "--advertise-address=127.0.0.1", "--endpoint-reconciler-type=none", "--service-cluster-ip-range=10.96.0.0/24",
		"--tls-cert-file="+dir+"/tls.crt", "--tls-private-key-file="+dir+"/tls.key", "--token-auth-file="+dir+"/tokens",
		"--service-account-issuer=test", "--service-account-key-file="+dir+"/tls.crt", "--service-account-signing-key-file="+dir+"/tls.key",
		"--disable-admission-plugins=TaintNodesByCondition", "--feature-gates=PodTopologyLabelsAdmission=true,MaxUnavailableStatefulSet=true")
	kubectl.await(t, "get", "--raw=/readyz")
	shared := []string{"--kubeconfig=" + dir + "/kubeconfig", "--leader-elect=false", "--secure-port=0"}
	// If the scheduler misses the binding of a pod's volume, it tries again only after five minutes by default.
	command{"kube-scheduler", "--pod-max-in-unschedulable-pods-duration=10s"}.start(t, shared...)
	command{
		"kube-controller-manager", "--flex-volume-plugin-dir=" + dir,
		"--controllers=statefulset,deployment,replicaset,job,garbagecollector,disruption,serviceaccount,persistentvolume-binder,pvc-protection",
	}.start(t, shared...)

	// Most machines are in one zone, so that only the chart's constraint spreads the pods.
	objects := []string{storageClass}
	for i, zone := range "aaaaaaaaaaaaaabc" {
		objects = append(objects, fmt.Sprintf(machine, i, zone))
	}
	apply(t, "%s", strings.Join(objects, "---"))
	apply(t, operatorResource, "ServiceMonitor", "servicemonitors")
	apply(t, operatorResource, "PrometheusRule", "prometheusrules")
	kubectl.await(t, "get", "servicemonitors,prometheusrules")
}

const storageClass = `
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: standard
  annotations: {storageclass.kubernetes.io/is-default-class: "true"}
provisioner: kubernetes.io/no-provisioner
allowVolumeExpansion: true
`

const machine = `
apiVersion: v1
kind: Node
metadata:
  name: machine-%[1]d
  labels: {kubernetes.io/hostname: machine-%[1]d, topology.kubernetes.io/zone: %[2]c}
status:
  capacity: {cpu: 16, memory: 64Gi, pods: 100}
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: disk-%[1]d}
spec:
  storageClassName: standard
  capacity: {storage: 30Gi}
  accessModes: [ReadWriteOnce]
  hostPath: {path: /unused}
`

const operatorResource = `
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: %[2]s.monitoring.coreos.com}
spec:
  group: monitoring.coreos.com
  scope: Namespaced
  names: {kind: %[1]s, plural: %[2]s}
  versions:
    - {name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}
`
