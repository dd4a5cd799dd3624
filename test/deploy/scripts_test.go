//go:build deploy && linux

package deploy

import "testing"

func TestKafkaQuickStart(t *testing.T) {
	useContainers(t)
	podman.run(t, "run", "--detach", "--name=node", "--workdir=/opt/kafka", image, "sleep", "1h")
	shell := podman.with("exec", "node", "bash", "-ec")
	const target = " --topic quickstart-events --bootstrap-server localhost:9092"

	id := shell.run(t, "bin/kafka-storage.sh random-uuid")
	shell.run(t, "bin/kafka-storage.sh format --standalone -t "+id+" -c config/server.properties")
	shell.run(t, "bin/kafka-server-start.sh -daemon config/server.properties")
	contains(t, shell.run(t, "bin/kafka-topics.sh --create"+target), "Created topic quickstart-events.")
	contains(t, shell.run(t, "bin/kafka-topics.sh --describe"+target), "\tPartitionCount: 1\tReplicationFactor: 1\t")
	shell.run(t, `printf 'first event\nsecond event\n' | bin/kafka-console-producer.sh`+target)

	shell.run(t, "bin/kafka-console-consumer.sh --from-beginning"+target+" &>/tmp/out & echo $! >/tmp/pid")
	shell.await(t, "grep second /tmp/out")
	shell.run(t, "kill $(</tmp/pid)")
	shell.await(t, "grep Processed /tmp/out")
	contains(t, shell.run(t, "cat /tmp/out"), "first event\nsecond event\n", "Processed a total of 2 messages")

	contains(t, shell.run(t, "bin/kafka-cluster.sh cluster-id --bootstrap-server localhost:9092"), id)

	// A second start fails, and keeps the log of the running node.
	shell.run(t, "bin/kafka-server-start.sh -daemon config/server.properties")
	shell.await(t, "grep 'in use' logs/server.log && test $(grep -c msg=starting logs/server.log) = 2")

	shell.run(t, "bin/kafka-server-stop.sh")
	shell.await(t, "grep msg=stopped logs/server.log")
}

// Each script moves the listener, which the health check must find, and runs again when the container restarts.
func TestStartScripts(t *testing.T) {
	const listener = "PLAINTEXT://localhost:7092"
	for name, c := range map[string]struct{ user, script, check string }{
		"confluent": {
			user: "1000",
			script: `. /etc/confluent/docker/bash-config
				sed -i /ZOOKEEPER/d /etc/confluent/docker/configure
				echo listeners=` + listener + ` >/etc/kafka/kafka.properties
				echo "kafka-storage format -g -t $(kafka-storage random-uuid) -c /etc/kafka/kafka.properties \
					--add-scram 'SCRAM-SHA-256=[name=alice,password=secret]'" >>/etc/confluent/docker/ensure
				exec /etc/confluent/docker/run`,
			check: "kafka-configs --bootstrap-server localhost:7092 --describe --user alice | grep SCRAM-SHA-256",
		},
		"bitnami": {
			user:   "1001:0",
			script: "touch /opt/bitnami/kafka/config/file; KAFKA_CFG_LISTENERS=" + listener + " exec /entrypoint.sh /run.sh",
			check:  "timeout 5 nc -z localhost 7092 && timeout 5s sh -c 'nc localhost 7092 -z -w 5' && ! nc localhost 7093 -z",
		},
		"apache": {
			user:   "1000",
			script: "exec /etc/kafka/docker/run KAFKA_LOG_DIRS=/opt/kafka/data KAFKA_LISTENERS=" + listener,
			check:  "test -f /opt/kafka/data/meta.properties",
		},
		"override": {
			user: "1000",
			script: "exec kafka-server-start.sh /opt/kafka/config/kraft/server.properties --override advertised.listeners=" + listener +
				" --override=listeners=" + listener + ",CONTROLLER://localhost:9093",
			check: "kafka-metadata-quorum --bootstrap-server localhost:7092 describe --status",
		},
	} {
		t.Run(name, func(t *testing.T) {
			useContainers(t)
			podman.run(t, "create", "--name=node", "--user="+c.user, image, "bash", "-ec", c.script)
			for range 2 {
				podman.run(t, "start", "node")
				podman.run(t, "exec", "node", "cub", "kafka-ready", "-b", "localhost:7092", "1", "120")
				podman.await(t, "healthcheck", "run", "node")
				podman.run(t, "exec", "node", "bash", "-c", c.check)
				podman.run(t, "stop", "--time=90", "node")
				if code := podman.run(t, "inspect", "--format={{.State.ExitCode}}", "node"); code != "0" {
					t.Errorf("the node exited with %s", code)
				}
			}
		})
	}
}

// A link whose name the binary does not know would start a node.
func TestEveryLinkIsATool(t *testing.T) {
	podman.run(t, "run", "--rm", "--network=none", image, "bash", "-ec", `
		for path in /usr/bin/{cub,ub} /opt/kafka/bin/*.sh; do
			[[ ! $path -ef /usr/bin/chronik-server ]] || $path --help 2>&1 | grep -w "$(basename $path .sh)"
		done`)
}

// The service definitions of docs/applications/testing.md, for a job that runs in another container.
func TestServiceContainer(t *testing.T) {
	useContainers(t)
	if _, err := podman.try("network", "exists", "job"); err != nil {
		podman.run(t, "network", "create", "job")
	}
	podman.run(t, "run", "--detach", "--name=kafka", "--network=job",
		"-e", "KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://kafka:9092", "-e", "KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS=0", image)
	podman.await(t, "healthcheck", "run", "kafka")
	new(ledger).exchange(t, clientContainer(t, "job", "kafka:9092"))
}
