//go:build deploy && linux

package deploy

import (
	"bytes"
	"fmt"
	"net/http"
	"path/filepath"
	"testing"
)

// serveDockerAPI runs Podman's API until the test ends, and returns its address.
func serveDockerAPI(t *testing.T) string {
	t.Helper()
	socket := "unix://" + filepath.Join(t.TempDir(), "socket")
	podman.start(t, "system", "service", "--time=0", socket)
	podman.await(t, "--url", socket, "ps")
	return socket
}

// composeUp starts a project of deploy/compose, and returns Docker Compose for it.
func composeUp(t *testing.T, project string) command {
	t.Helper()
	useContainers(t)
	compose := command{"env", "DOCKER_HOST=" + serveDockerAPI(t), "docker-compose", "-f", filepath.Join(top, "deploy/compose", project, "compose.yaml")}
	compose.run(t, "up", "--detach", "--no-build")
	return compose
}

// clientContainer starts a container in a network, and returns its command line.
func clientContainer(t *testing.T, network, bootstrap string) command {
	t.Helper()
	podman.run(t, "run", "--detach", "--name=client", "--network="+network, "-e", "CHRONIK_BOOTSTRAP_SERVER="+bootstrap, image, "sleep", "1h")
	return podman.with("exec", "client", "chronik-server")
}

// awaitConsole waits until a console lists the topic of the ledger.
func awaitConsole(t *testing.T, browser *http.Client, url string) {
	t.Helper()
	eventually(t, func() error {
		page, err := get(browser, url+"/topics")
		if err == nil && !bytes.Contains(page, []byte("/topics/orders")) {
			err = fmt.Errorf("the console does not list the topic:\n%s", page)
		}
		return err
	})
}

func TestCompose(t *testing.T) {
	for _, c := range []struct {
		project, network, bootstrap, victim string
		replicated                          bool
	}{
		{"single", "chronik_default", "chronik:19092", "chronik", false},
		{"schema-registry", "chronik-schema-registry_default", "schema-registry:19092", "chronik", false},
		{"cluster", "chronik-cluster_default", "chronik-1:19092", "chronik-2", true},
	} {
		t.Run(c.project, func(t *testing.T) {
			compose, host := composeUp(t, c.project), unpackArchive(t)
			container := clientContainer(t, c.network, c.bootstrap)
			var records ledger
			verify := func() {
				t.Helper()
				host.await(t, "cluster", "status")
				podman.await(t, "healthcheck", "run", compose.run(t, "ps", "--quiet", c.victim))
				records.exchange(t, host, container)
			}
			verify()
			contains(t, compose.run(t, "exec", "-T", c.victim, "chronik-server", "topic", "list"), "orders")

			compose.run(t, "kill", c.victim)
			if c.replicated {
				records.exchange(t, host, container)
				podman.await(t, "healthcheck", "run", compose.run(t, "ps", "--quiet", "console"))
				awaitConsole(t, http.DefaultClient, "http://localhost:8080")
			}
			compose.run(t, "start", c.victim)
			verify()

			podman.run(t, "rm", "--force", "--time=0", "client")
			compose.run(t, "down")
			compose.run(t, "up", "--detach", "--no-build")
			container = clientContainer(t, c.network, c.bootstrap)
			verify()
		})
	}
}
