//go:build deploy && linux

package deploy

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
)

const (
	release030 = "ba93b65c"
	dataDir    = "/var/lib/kafka/data/chronik"
)

// operations follows the procedures of docs/install/kubernetes.md on one release of three nodes.
type operations struct {
	*podRunner
	records ledger
	stops   []string // the pods that have stopped since the last check
}

func testOperations(t *testing.T) {
	o := &operations{podRunner: newPodRunner(t, "operations")}
	o.stopped = func(pod string) { o.stops = append(o.stops, pod) }
	o.upgradeFrom030()
	o.upgradeWhileAPodIsDown()
	o.growVolumes()
	o.enterMaintenance()
	o.stopCluster()
	o.recoverFromOneVolume()
}

// cli bootstraps without DNS, because a lookup can time out just after Podman has removed a container.
func cli(pod string) command {
	return podman.with("exec", "--env=CHRONIK_BOOTSTRAP_SERVER=127.0.0.1:9092", pod, "chronik-server")
}

// until runs the pods until a condition holds.
func (o *operations) until(what string, holds func() bool) {
	o.t.Helper()
	eventually(o.t, func() error {
		if _, err := o.sync(); !holds() {
			return errors.Join(errors.New("still waiting until "+what), err)
		}
		return nil
	})
}

func (o *operations) awaitReady(pod string, ready bool) {
	o.t.Helper()
	o.until(fmt.Sprint(pod, " has the readiness ", ready), func() bool {
		return o.pods[pod] != nil && o.pods[pod].status == fmt.Sprint("Running", ready)
	})
}

func (o *operations) crash(pod string) {
	podman.run(o.t, "kill", pod)
	o.awaitReady(pod, false)
}

func (o *operations) expectStops(pods ...string) {
	o.t.Helper()
	if !slices.Equal(o.stops, pods) {
		o.t.Fatalf("stopped %v, want %v", o.stops, pods)
	}
	o.stops = nil
}

func (o *operations) upgradeFrom030() {
	t, dir := o.t, o.t.TempDir()
	t.Log("the pods of chart 0.3.0 are replaced only while all are ready")
	command{"git"}.run(t, "-C", top, "archive", "-o", dir+"/chart.tar", release030, "deploy")
	command{"tar"}.run(t, "-C", dir, "-xf", dir+"/chart.tar")
	must(t, o.upgrade(dir+"/deploy/helm/chronik", "safeToStopSeconds=5"))
	o.awaitRollout(3)
	o.records.exchange(t, inPod)

	o.crash("chronik-0")
	contains(t, fmt.Sprint(o.upgrade(chart)), "chronik-0 is not ready")
	must(t, o.upgrade(chart, "updateStrategy=OnDelete"))
	o.kubectl.run(t, "delete", "pod", "chronik-0", "--wait=false")
	o.awaitReady("chronik-0", true)
	o.release(3, "updateStrategy=RollingUpdate")
	o.expectStops("chronik-0", "chronik-2", "chronik-1")
	o.records.exchange(t, inPod)
}

func (o *operations) upgradeWhileAPodIsDown() {
	t := o.t
	t.Log("an upgrade while a pod is down keeps the quorum and the min ISR")
	o.crash("chronik-0")
	must(t, o.upgrade(chart, `config.log\.level=future`)) // the running version rejects this file
	o.until("chronik-2 is terminating", func() bool { return o.pods["chronik-2"].preStop != nil })

	// Each round of the hook sleeps for a second in a new process, so these rounds outlast safeToStopSeconds.
	sleeps := map[string]bool{}
	o.until("the hook has run seven rounds", func() bool {
		o.expectStops()
		if pid, err := podman.try("exec", "chronik-2", "pidof", "sleep"); err == nil {
			sleeps[pid] = true
		}
		return len(sleeps) == 7
	})
	cli("chronik-1").run(t, "topic", "create", "needs-the-quorum", "--replication-factor=2", "--timeout=1m")
	cli("chronik-1").run(t, "topic", "delete", "needs-the-quorum", "--yes", "--timeout=1m")
	o.records.exchange(t, cli("chronik-1"))
	if states := podman.run(t, "exec", "chronik-2", "ps", "-o", "stat"); strings.Count(states, "Z") >= len(sleeps) {
		t.Errorf("the hook leaves zombies:\n%s", states)
	}

	t.Log("the broken pod is replaced first, and the rollout continues")
	must(t, o.upgrade(chart, `config.log\.level=info`))
	o.kubectl.run(t, "delete", "pod", "chronik-0", "--wait=false")
	record := o.stopped
	o.stopped = func(pod string) {
		record(pod)
		o.records.exchange(t, cli(map[bool]string{true: "chronik-1", false: "chronik-0"}[pod == "chronik-0"]))
	}
	o.awaitRollout(3)
	o.stopped = record
	o.expectStops("chronik-0", "chronik-2", "chronik-1")
}

func (o *operations) growVolumes() {
	t := o.t
	t.Log("the volumes grow without a restart")
	contains(t, fmt.Sprint(o.upgrade(chart, "storage.size=30Gi")), "--cascade=orphan")
	for claim := range strings.FieldsSeq(o.kubectl.run(t, "get", "pvc", "-l", "app.kubernetes.io/instance=chronik", "-o", "name")) {
		o.kubectl.run(t, "patch", claim, "-p", `{"spec": {"resources": {"requests": {"storage": "30Gi"}}}}`)
	}
	o.kubectl.run(t, "delete", "statefulset", "chronik", "--cascade=orphan")
	o.release(3, "storage.size=30Gi")
	contains(t, o.kubectl.run(t, "get", "pvc,statefulset", "-o=jsonpath={..requests.storage}"), "30Gi 30Gi 30Gi 30Gi")
	o.expectStops()
}

// enterMaintenance also truncates a log, which the node detects at its next start.
func (o *operations) enterMaintenance() {
	t := o.t
	t.Log("a node enters maintenance, and no other pod restarts")
	inPod.run(t, "topic", "create", "single", "-p", "1", "--replication-factor=1", "--timeout=1m")
	inPod.run(t, "partition", "move", "single", "--to", "0", "--timeout=1m")
	inPod.run(t, "partition", "list", "--exit-when-done", "--timeout=1m")
	for _, record := range []string{"intact", "truncated"} {
		inPod.run(t, "produce", "single", record, "--timeout=1m")
	}
	o.release(3, "maintenanceNodes={0}")
	o.kubectl.run(t, "delete", "pod", "chronik-0", "--wait=false")
	o.awaitMaintenance("chronik-0")
	podman.run(t, "exec", "chronik-0", "bash", "-c", `truncate -s $(($(stat -c %s $0) - 5)) $0`, dataDir+"/single-0/00000000000000000000.log")
	o.records.exchange(t, cli("chronik-1"))
	o.expectStops("chronik-0")
}

func (o *operations) stopCluster() {
	t := o.t
	t.Log("replicas=0 stops the other two, although the quorum needs them")
	o.release(0, "replicas=0")
	contains(t, fmt.Sprint(o.upgrade(chart, "replicas=2", "maintenanceNodes=[]")), "start it with replicas=3")
	o.release(3, "replicas=3", "maintenanceNodes=[]")
	o.records.exchange(t, inPod)
}

func (o *operations) awaitMaintenance(pod string) {
	o.t.Helper()
	o.until(pod+" is in maintenance", func() bool {
		log, _ := podman.try("logs", "--tail=1", pod)
		return strings.Contains(log, "is in maintenance")
	})
}

func (o *operations) recoverFromOneVolume() {
	t := o.t
	t.Log("two volumes are lost, and the third has a truncated log")
	podman.run(t, "kill", "chronik-1", "chronik-2")
	o.release(0, "replicas=0")
	o.kubectl.run(t, "delete", "pvc", "data-chronik-1", "data-chronik-2")
	must(t, o.upgrade(chart, "replicas=3", "maintenanceNodes={0,1,2}"))
	o.awaitMaintenance("chronik-0")

	contains(t, inPod.run(t, "repair-log", dataDir, "single-0", "--accept"), "single")
	inPod.run(t, "recover-cluster", dataDir, "--yes")
	must(t, o.upgrade(chart, "maintenanceNodes={1,2}"))
	o.awaitReady("chronik-0", true)
	o.release(3, "maintenanceNodes=[]")
	o.records.exchange(t, inPod)
	if got := inPod.run(t, "consume", "single", "--timeout=1m"); got != "intact" {
		t.Errorf("the repaired log has %q", got)
	}
}
