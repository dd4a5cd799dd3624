//go:build deploy && linux

package deploy

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// bootDebian boots a disposable Debian system that shares the test's network, and returns a shell in it. The options
// must start systemd.
func bootDebian(t *testing.T, options ...string) command {
	t.Helper()
	root := t.TempDir()
	layers := fmt.Sprintf("lowerdir=%s,upperdir=%s,workdir=%s", artifact(t, "debian"), t.TempDir(), t.TempDir())
	must(t, syscall.Mount("overlay", root, "overlay", 0, layers))
	t.Cleanup(func() { must(t, syscall.Unmount(root, syscall.MNT_DETACH)) })

	nspawn := command{"systemd-nspawn", "--register=no", "--keep-unit", "--machine=chronik-test", "--directory=" + root}
	pid := nspawn.start(t, options...)
	var shell command
	eventually(t, func() error {
		systemd, err := command{"pgrep"}.try("--parent", fmt.Sprint(pid), "--exact", "systemd")
		if err != nil {
			return err
		}
		shell = command{"nsenter", "--all", "--target", systemd, "env", "-i", "PATH=/usr/sbin:/usr/bin", "sh", "-ec"}
		_, err = shell.try("systemctl is-active multi-user.target")
		return err
	})
	return shell
}

func TestDeb(t *testing.T) {
	shell := bootDebian(t, "--boot", "--bind-ro="+artifact(t, "dist/*.deb")+":/first.deb", "--bind-ro="+artifact(t, "dist-next/*.deb")+":/next.deb")
	host := unpackArchive(t)
	var records ledger

	shell.run(t, "dpkg -i /first.deb")
	shell.fails(t, "inactive", "systemctl is-active chronik")
	shell.run(t, "echo 'log.segment.bytes: 12345678' >>/etc/chronik/chronik.yaml; systemctl enable --now chronik")
	records.exchange(t, host)
	const process = "/proc/$(systemctl show -P MainPID chronik)"
	contains(t, shell.run(t, "stat -c %U "+process), "chronik")

	contains(t, shell.run(t, "dpkg -i /next.deb"), "systemctl restart chronik")
	records.exchange(t, host)
	shell.run(t, "systemctl is-enabled chronik; systemctl restart chronik")
	contains(t, shell.run(t, process+"/exe version"), "99.0.0")
	shell.run(t, "grep 12345678 /etc/chronik/chronik.yaml")
	records.exchange(t, host)

	shell.run(t, "dpkg --remove chronik; test ! -e /usr/bin/chronik-server; grep 12345678 /etc/chronik/chronik.yaml")
	host.fails(t, "no response", "health")
	shell.run(t, "dpkg --purge chronik; test ! -e /etc/chronik; test ! -L /etc/systemd/system/multi-user.target.wants/chronik.service")
	shell.run(t, "dpkg -i /next.deb; systemctl start chronik")
	records.exchange(t, host)
}

func TestBootWithoutQuorum(t *testing.T) {
	config := writeFiles(t, map[string][]byte{
		"chronik.yaml": []byte("data.dir: /srv/chronik\nnode.id: 1\nadvertised.addr: localhost\npeers: 2@localhost:5002,3@localhost:5003\n"),
		"chronik.env":  []byte("MODE=raft-cluster\n"),
	})
	const install = `dpkg -i /chronik.deb; cp /config/* /etc/chronik/; install -d -o chronik /srv/chronik
		printf '[Service]\nReadWritePaths=/srv/chronik\n' | install -D -m 644 /dev/stdin /etc/systemd/system/chronik.service.d/data.conf
		systemctl enable chronik; exec /lib/systemd/systemd`
	shell := bootDebian(t, "--bind-ro="+artifact(t, "dist/*.deb")+":/chronik.deb", "--bind-ro="+config+":/config", "--kill-signal=SIGRTMIN+3",
		"sh", "-ec", install)
	shell.await(t, "systemctl is-system-running | grep -x -e running -e degraded")
	contains(t, shell.run(t, "systemctl show -P StatusText chronik"), "waiting for a quorum")
	shell.run(t, "test -e /srv/chronik/meta.properties; test ! -e /var/lib/chronik/meta.properties")
}

func TestRPM(t *testing.T) {
	query := command{"rpm", "--dbpath", t.TempDir(), "--query", "--package", artifact(t, "dist/*.rpm")}
	files := query.run(t, "--queryformat", `[%{FILEMODES:perms} %{FILEUSERNAME} %{FILENAMES} %{FILEFLAGS:fflags}\n]`)
	contains(t, files,
		"-rwxr-xr-x root /usr/bin/chronik-server ",
		"-rw-r--r-- root /etc/chronik/chronik.yaml cn", // config(noreplace)
		"-rw-r--r-- root /usr/lib/systemd/system/chronik.service ",
		"/usr/lib/sysusers.d/chronik.conf ",
		"/usr/share/chronik/chronik.env ",
		"/usr/share/man/man1/chronik-server-topic-create.1.gz ",
		"/usr/share/bash-completion/completions/chronik-server ",
		"/usr/share/zsh/site-functions/_chronik-server",
		"/usr/share/licenses/chronik/LICENSE l")
	for _, foreign := range []string{" /var/lib", " /usr ", " /usr/share ", " /usr/share/doc "} {
		if strings.Contains(files, foreign) {
			t.Errorf("the package owns%s", foreign)
		}
	}
	contains(t, query.run(t, "--scripts"), "systemd-sysusers", "systemctl stop chronik")
	// A package writes a prerelease as 0.5.0~dev, which sorts before 0.5.0.
	version := strings.ReplaceAll(query.run(t, "--queryformat", "%{NAME}-server %{VERSION},"), "~", "-")
	contains(t, unpackArchive(t).run(t, "version"), version)
}

func passesDemo(t *testing.T, binary string) {
	t.Helper()
	staticMachine(t, binary)
	contains(t, command{"env", "-C", t.TempDir(), binary}.run(t, "demo"), "PASS")
}

func TestArchive(t *testing.T) {
	sums := command{"env", "-C", artifact(t, "dist"), "sha256sum"}.run(t, "--check", "SHA256SUMS")
	contains(t, sums, ".tar.gz: OK", ".deb: OK", ".rpm: OK")
	passesDemo(t, unpackArchive(t)[0])
}

// Git redirects the module's URL to this repository, so the test installs the last commit.
func TestGoInstall(t *testing.T) {
	const module = "github.com/chronik-stream/chronik"
	git, dir := command{"git", "rev-parse"}, t.TempDir()
	downloads := filepath.Join(command{"go"}.run(t, "env", "GOMODCACHE"), "cache/download")
	config := fmt.Sprintf("[url %q]\ninsteadOf = https://%s\n", "file://"+git.run(t, "--show-toplevel"), module)
	must(t, os.WriteFile(filepath.Join(dir, "gitconfig"), []byte(config), 0o644))
	command{
		"env", "-C", dir, "GIT_CONFIG_GLOBAL=" + dir + "/gitconfig", "GOPRIVATE=" + module, "GOPROXY=file://" + downloads, "GOSUMDB=off",
		"GOMODCACHE=" + dir + "/modules", "GOBIN=" + dir, "CGO_ENABLED=0",
	}.run(t, "go", "install", "-trimpath", module+"/cmd/chronik-server@"+git.run(t, "HEAD"))
	passesDemo(t, filepath.Join(dir, "chronik-server"))
}
