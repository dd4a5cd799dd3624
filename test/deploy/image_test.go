//go:build deploy && linux

package deploy

import (
	"debug/elf"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const image = "docker.io/library/chronik:latest"

// staticMachine checks that a program needs no dynamic loader, and returns its architecture.
func staticMachine(t *testing.T, path string) elf.Machine {
	t.Helper()
	file, err := elf.Open(path)
	must(t, err)
	defer file.Close()
	if file.Section(".interp") != nil {
		t.Errorf("%s is linked dynamically", path)
	}
	return file.Machine
}

// checkLibraries checks the architecture of a program, and that a root file system has its loader and libraries.
func checkLibraries(t *testing.T, root, program string, machine elf.Machine) {
	t.Helper()
	file, err := elf.Open(filepath.Join(root, program))
	must(t, err)
	defer file.Close()
	if file.Machine != machine {
		t.Errorf("%s is built for %v", program, file.Machine)
	}
	loader, err := file.Section(".interp").Data()
	must(t, err)
	_, err = os.Lstat(filepath.Join(root, strings.TrimRight(string(loader), "\x00")))
	must(t, err)
	libraries, err := file.ImportedLibraries()
	must(t, err)
	for _, library := range libraries {
		if found, _ := filepath.Glob(filepath.Join(root, "lib/*", library)); len(found) == 0 {
			t.Errorf("%s needs %s", program, library)
		}
	}
}

func TestImageContents(t *testing.T) {
	const maxImageMB = 75 // 5% above the amd64 image, to catch files that get in by accident
	for arch, machine := range map[string]elf.Machine{"amd64": elf.EM_X86_64, "arm64": elf.EM_AARCH64} {
		t.Run(arch, func(t *testing.T) {
			name := "localhost/chronik:" + arch
			var images [1]struct {
				Architecture, User string
				Size               int
			}
			podman.decode(t, &images, "image", "inspect", name)
			got := images[0]
			t.Logf("%+v", got)
			if got.Architecture != arch || got.User != "1000" || got.Size > maxImageMB*1e6 {
				t.Errorf("want %s, user 1000 and at most %d MB", arch, maxImageMB)
			}
			root := podman.run(t, "image", "mount", name)
			defer podman.run(t, "image", "unmount", name)
			for _, program := range []string{"chronik-server", "bash", "busybox"} {
				if got := staticMachine(t, filepath.Join(root, "usr/bin", program)); got != machine {
					t.Errorf("%s is built for %v", program, got)
				}
			}
			checkLibraries(t, root, "usr/libexec/busybox", machine)
			for _, file := range []string{"etc/ssl/certs/ca-certificates.crt", "usr/share/doc/busybox-static/copyright", "usr/share/doc/libc6/copyright"} {
				_, err := os.Stat(filepath.Join(root, file))
				must(t, err)
			}
		})
	}
}

// Scripts that were written for a released image may use any of its commands. Each list has the commands that
// its release added.
func TestImageKeepsReleasedCommands(t *testing.T) {
	lists, err := filepath.Glob("testdata/commands-*.txt")
	if err != nil || len(lists) == 0 {
		t.Fatalf("no recorded release in testdata: %v", err)
	}
	var commands []string
	for _, list := range lists {
		text, err := os.ReadFile(list)
		must(t, err)
		commands = append(commands, strings.Fields(string(text))...)
	}
	const script = `for name; do
		path=$(type -P "$name") && program=$(realpath "$path") &&
			{ [[ $program != */busybox ]] || "$program" --list | grep -qxF "$name"; } || echo "$name"
	done`
	check := podman.with("run", "--rm", "--network=none", image, "bash", "-c", script, "bash")
	if missing := check.run(t, commands...); missing != "" {
		t.Errorf("the image lacks %v", strings.Fields(missing))
	}
}

func TestImageWithoutSettings(t *testing.T) {
	useContainers(t)
	podman.run(t, "run", "--detach", "--name=node", "-p", "9092:9092", image)
	podman.await(t, "healthcheck", "run", "node")
	host := unpackArchive(t)
	var records ledger
	records.exchange(t, host)

	// The health checks and init steps of compose files.
	shell := podman.with("exec", "node", "/bin/sh", "-c")
	shell.run(t, "kafka-topics --bootstrap-server localhost:9092 --create --if-not-exists --topic clicks")
	shell.run(t, "/opt/kafka/bin/kafka-topics.sh --bootstrap-server localhost:9092 --list | grep -x clicks")
	shell.run(t, "/opt/bitnami/kafka/bin/kafka-broker-api-versions.sh --bootstrap-server localhost:9092")
	shell.run(t, "/bin/kafka-cluster cluster-id --bootstrap-server localhost:9092")
	shell.run(t, "nc -vz -w 5 localhost 9092 && /bin/bash -c '</dev/tcp/localhost/9092'")
	shell.fails(t, "refused", "nc -z localhost 9093")
	shell.fails(t, "chronik-server topic", "kafka-topics.sh --bootstrap-server localhost:9092 --alter")

	podman.run(t, "stop", "--time=90", "node")
	if code := podman.run(t, "inspect", "--format={{.State.ExitCode}}", "node"); code != "0" {
		t.Errorf("the node exited with %s", code)
	}
	podman.run(t, "run", "--detach", "--name=next", "--volumes-from=node", "-p", "9092:9092", image)
	podman.await(t, "healthcheck", "run", "next")
	records.exchange(t, host)
}

func TestImageEntrypoint(t *testing.T) {
	run := podman.with("run", "--rm", "--network=none", image)
	contains(t, run.run(t, "version"), "chronik-server")
	contains(t, run.run(t, "--help"), "raft-cluster")
	contains(t, run.run(t, "bash", "-c", "id"), "uid=1000(chronik)")
}

// A container that is replaced finds its data in the volume that the Kafka image would have used.
func TestImageReplacesKafkaImages(t *testing.T) {
	const listeners = "ADVERTISED_LISTENERS=PLAINTEXT://localhost:9092"
	host := unpackArchive(t)
	for name, args := range map[string][]string{
		"apache":        {"-v", "data:/tmp/kraft-combined-logs", "-e", "KAFKA_LOG_DIRS=/tmp/kraft-combined-logs", "-e", "KAFKA_" + listeners},
		"confluent":     {"-v", "data:/var/lib/kafka/data", "-e", "KAFKA_BROKER_ID=1", "-e", "KAFKA_" + listeners},
		"bitnami":       {"-v", "data:/bitnami", "-e", "KAFKA_CFG_NODE_ID=0", "-e", "KAFKA_CFG_" + listeners},
		"arbitrary uid": {"-v", "data:/var/lib/kafka/data", "--user=54321:0", "--read-only"},
	} {
		t.Run(name, func(t *testing.T) {
			useContainers(t)
			var records ledger
			for range 2 {
				podman.with("run", "--detach", "--replace", "--name=node", "-p", "9092:9092").with(args...).run(t, image)
				podman.await(t, "healthcheck", "run", "node")
				records.exchange(t, host)
			}
		})
	}
}

func TestImageReportsAVolumeOfAnotherUser(t *testing.T) {
	podman.fails(t, "chown -R 1000", "run", "--rm", "--network=none", "-v", t.TempDir()+":/var/lib/kafka/data", image)
}
