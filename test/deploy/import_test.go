//go:build deploy && linux

package deploy

import (
	"crypto/rand"
	"fmt"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/test/harness/kafka"
	"github.com/chronik-stream/chronik/test/harness/proctest/jvm"
)

const (
	kafkaImage   = "localhost/kafka" // from prepare.sh
	chronikImage = "docker.io/library/chronik:latest"
	kafkaVolume  = "/var/lib/kafka/data"
	kafkaPods    = 3
)

// kafkaScript runs the class with which apache/kafka turns its variables into a configuration and formats the volume,
// and then the broker. That class fails if the volume is already formatted. The root file system is read-only.
const kafkaScript = `cd /dev/shm
mkdir defaults mounted config
touch defaults/server.properties defaults/log4j2.yaml defaults/tools-log4j2.yaml
%[1]s kafka.docker.KafkaDockerWrapper setup --default-configs-dir defaults --mounted-configs-dir mounted --final-configs-dir config ||
	test -f ` + kafkaVolume + `/logs/meta.properties
exec %[1]s kafka.Kafka config/server.properties`

const kafkaService = `
apiVersion: v1
kind: Service
metadata: {name: kafka, namespace: import}
spec: {clusterIP: None, publishNotReadyAddresses: true, selector: {app: kafka}}
`

// restrictedPod ends inside the pod's only container.
const restrictedPod = `
      automountServiceAccountToken: false
      securityContext: {runAsUser: 1001, fsGroup: 1001, runAsNonRoot: true, seccompProfile: {type: RuntimeDefault}}
      containers:
        - name: kafka
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          volumeMounts: [{name: data, mountPath: ` + kafkaVolume + `}]`

// kafkaStatefulSet takes the pod management policy, the image, the command, and the value of CHRONIK_KAFKA_IMPORT.
const kafkaStatefulSet = `
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: kafka, namespace: import}
spec:
  replicas: 0
  serviceName: kafka
  podManagementPolicy: %s
  selector: {matchLabels: {app: kafka}}
  volumeClaimTemplates:
    - {metadata: {name: data}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}
  template:
    metadata: {labels: {app: kafka}}
    spec:` + restrictedPod + `
          image: %s
          command: %s
          env:
            - {name: CHRONIK_KAFKA_IMPORT, value: "%t"}
            - {name: CLUSTER_ID, value: ` + kafka.ClusterID + `}
            - {name: KAFKA_NODE_ID, valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}}
            - {name: KAFKA_PROCESS_ROLES, value: "broker,controller"}
            - {name: KAFKA_LISTENERS, value: "PLAINTEXT://:9092,CONTROLLER://:9093"}
            - {name: KAFKA_ADVERTISED_LISTENERS, value: "PLAINTEXT://kafka-$(KAFKA_NODE_ID).kafka.import.svc.cluster.local:9092"}
            - {name: KAFKA_CONTROLLER_LISTENER_NAMES, value: CONTROLLER}
            - name: KAFKA_CONTROLLER_QUORUM_VOTERS
              value: "0@kafka-0.kafka.import.svc.cluster.local:9093,1@kafka-1.kafka.import.svc.cluster.local:9093,\
                2@kafka-2.kafka.import.svc.cluster.local:9093"
            - {name: KAFKA_LOG_DIRS, value: ` + kafkaVolume + `/logs}
            - {name: KAFKA_DEFAULT_REPLICATION_FACTOR, value: "3"}
            - {name: KAFKA_LOG_CLEANER_DEDUPE_BUFFER_SIZE, value: "4194304"}
            - {name: KAFKA_INITIAL_BROKER_REGISTRATION_TIMEOUT_MS, value: "600000"}
`

const undoJob = `
apiVersion: batch/v1
kind: Job
metadata: {name: undo-%[1]d, namespace: import}
spec:
  backoffLimit: 0
  template:
    spec:
      restartPolicy: Never
      volumes: [{name: data, persistentVolumeClaim: {claimName: data-kafka-%[1]d}}]` + restrictedPod + `
          image: ` + chronikImage + `
          command: [chronik-server, kafka, undo, --accept, --data-dir, ` + kafkaVolume + `/logs]
`

// scaleKafka waits until the given number of pods runs.
func (r *podRunner) scaleKafka(pods int) {
	r.t.Helper()
	r.kubectl.run(r.t, "scale", "statefulset/kafka", fmt.Sprint("--replicas=", pods))
	eventually(r.t, func() error {
		got, err := r.sync()
		if err == nil && got != pods {
			err = fmt.Errorf("%d pods, want %d", got, pods)
		}
		return err
	})
}

// awaitBrokers waits until a new topic can have a replica in each pod. Unlike the list of nodes, that works with Kafka too.
func awaitBrokers(t *testing.T, client command) {
	t.Helper()
	client.await(t, "topic", "create", "probe-"+rand.Text(), "--if-not-exists", fmt.Sprint("--replication-factor=", kafkaPods))
}

// TestImportStatefulSet follows "Kubernetes" in docs/migration/import.md.
func TestImportStatefulSet(t *testing.T) {
	startControlPlane(t)
	r := newPodRunner(t, "import")
	java := "/opt/kafka/java/bin/java -cp '/opt/kafka/libs/*' -Dorg.slf4j.simpleLogger.defaultLogLevel=warn " + strings.Join(jvm.Flags, " ")
	runKafka := fmt.Sprintf("[sh, -ec, %q]", fmt.Sprintf(kafkaScript, java))
	const copied = kafkaVolume + "/chronik-server"
	client, records := podman.with("exec", "kafka-0", copied), ledger{}

	apply(t, kafkaService)
	apply(t, kafkaStatefulSet, "OrderedReady", kafkaImage, runKafka, false)
	r.scaleKafka(kafkaPods)
	binary := unpackArchive(t)[0]
	for pod := range r.pods {
		podman.run(t, "cp", binary, pod+":"+copied)
	}
	awaitBrokers(t, client)
	records.exchange(t, client)
	inKafka := records

	t.Log("each pod passes the check while Kafka runs")
	for pod := range r.pods {
		podman.run(t, "exec", pod, copied, "kafka", "check", "--config=/dev/shm/config/server.properties")
	}
	r.scaleKafka(0)

	t.Log("a new StatefulSet imports the retained claims")
	r.kubectl.run(t, "delete", "statefulset/kafka")
	apply(t, kafkaStatefulSet, "Parallel", chronikImage, "[chronik-server]", true)
	r.scaleKafka(kafkaPods)
	awaitBrokers(t, client)
	client.await(t, "cluster", "status")
	contains(t, client.run(t, "cluster", "status"), kafka.ClusterID, "Kafka's original files")
	records.exchange(t, client)

	t.Log("Jobs undo the import, and Kafka serves its records again")
	r.scaleKafka(0)
	for i := range kafkaPods {
		apply(t, undoJob, i)
		eventually(t, func() error {
			_, _ = r.sync() // the pod of a Job is never ready
			_, err := r.kubectl.try("wait", fmt.Sprint("job/undo-", i), "--for=condition=Complete", "--timeout=0")
			if err != nil {
				return fmt.Errorf("%w\n%s", err, r.jobOutput)
			}
			return nil
		})
	}
	apply(t, kafkaStatefulSet, "Parallel", kafkaImage, runKafka, false)
	r.scaleKafka(kafkaPods)
	awaitBrokers(t, client)
	inKafka.exchange(t, client)
}
