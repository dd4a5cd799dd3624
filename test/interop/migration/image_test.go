//go:build migration && linux

package migration

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/chronik-stream/chronik/test/harness/kafka"
	"github.com/chronik-stream/chronik/test/harness/proctest/jvm"
)

// containerScript runs a command as a container would: as user 1000, with the volume $1 at the images' data
// directory. The programs are in $2.
const containerScript = `set -e
mount -t tmpfs tmpfs /var/lib
mkdir -p /var/lib/kafka/data /var/lib/image
install -d -o 1000 /var/lib/home
mount --bind "$1" /var/lib/kafka/data
mount --bind "$2" /var/lib/image
cd /var/lib/home
exec setpriv --reuid 1000 --regid 1000 --clear-groups --pdeathsig KILL sh -ec "$3"`

// kafkaImageScript runs the class with which apache/kafka turns its variables into a configuration and formats the
// volume, and then the broker.
const kafkaImageScript = `mkdir defaults mounted config
touch defaults/server.properties defaults/log4j2.yaml defaults/tools-log4j2.yaml
%[1]s kafka.docker.KafkaDockerWrapper setup --default-configs-dir defaults --mounted-configs-dir mounted --final-configs-dir config
exec %[1]s kafka.Kafka config/server.properties`

// The services of a Compose file change only their image and one variable. No container engine is involved.
func TestImageVariables(t *testing.T) {
	if exec.Command("unshare", "--mount", "true").Run() != nil {
		t.Skip("mount namespaces require root")
	}
	c, programs := newCluster(t, latest, 3), t.TempDir()
	jars, err := kafka.Jars(kafka.Server)
	check(t, err)
	run(t, exec.Command("cp", append(filepath.SplitList(jars), programs)...))
	copyTree(t, binary(t), filepath.Join(programs, "chronik-server"))
	run(t, exec.Command("chmod", "-R", "a+rX", programs))
	var voters []string
	for _, n := range c.nodes {
		voters = append(voters, fmt.Sprintf("%d@%s", n.ID, n.ControllerAddr))
		run(t, exec.Command("install", "-d", "-o", "1000", n.DataDir()))
	}
	up := func(script string, variables ...string) {
		for _, n := range c.nodes {
			cmd := n.Command("unshare", "--mount", "sh", "-c", containerScript, "sh", n.DataDir(), programs, script)
			cmd.Env = append([]string{
				"PATH=" + os.Getenv("PATH"), "CLUSTER_ID=" + kafka.ClusterID, fmt.Sprint("KAFKA_NODE_ID=", n.ID),
				"KAFKA_PROCESS_ROLES=broker,controller", "KAFKA_CONTROLLER_QUORUM_VOTERS=" + strings.Join(voters, ","),
				fmt.Sprintf("KAFKA_LISTENERS=PLAINTEXT://%s,CONTROLLER://%s,PLAINTEXT_HOST://%s", n.SpareAddr, n.ControllerAddr, n.Addr),
				fmt.Sprintf("KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://%s,PLAINTEXT_HOST://%s", n.SpareAddr, n.Addr),
				"KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,PLAINTEXT_HOST:PLAINTEXT",
				"KAFKA_INTER_BROKER_LISTENER_NAME=PLAINTEXT", "KAFKA_CONTROLLER_LISTENER_NAMES=CONTROLLER",
				"KAFKA_LOG_DIRS=/var/lib/kafka/data", "KAFKA_LOG_RETENTION_MS=-1",
			}, variables...)
			check(t, n.Launch(cmd))
		}
		c.awaitReplicas()
	}

	up(fmt.Sprintf(kafkaImageScript, "java -cp '/var/lib/image/*' "+strings.Join(jvm.Flags, " ")))
	w := c.workload("")
	w.create(orders, 1)
	w.produce(orders, 0, 1, "a")
	c.stop(syscall.SIGTERM)

	up("CHRONIK_KAFKA_ENV=true exec /var/lib/image/chronik-server", "CHRONIK_KAFKA_IMPORT=true")
	w.produce(orders, 0, 2, "a")
	w.awaitCommitted(orders, fmt.Sprintf("%040d", 1), fmt.Sprintf("%040d", 2))
	c.stop(syscall.SIGTERM)

	c.export() // as root
	for _, n := range c.nodes {
		if files := run(t, exec.Command("find", n.DataDir(), "!", "-uid", "1000")); files != "" {
			t.Errorf("Kafka's user does not own:\n%s", files)
		}
	}
}
