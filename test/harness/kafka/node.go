package kafka

import (
	"context"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/test/harness/proctest"
)

// Node is a working directory with a configuration, and the process that runs in it.
type Node struct {
	proctest.Process
	ID             int
	Dir            string
	Addr           string // of the listener PLAINTEXT
	ControllerAddr string
	SpareAddr      string // is free for another listener

	config     Config
	properties map[string]string
}

// PropertiesFile returns the path of server.properties.
func (n *Node) PropertiesFile() string { return filepath.Join(n.Dir, "server.properties") }

// DataDir returns the default of log.dirs.
func (n *Node) DataDir() string { return filepath.Join(n.Dir, "data") }

// Configure changes server.properties. Each line of a setting is NAME=VALUE, or a NAME to remove.
func (n *Node) Configure(settings ...string) error {
	if n.properties == nil {
		n.properties = map[string]string{}
	}
	for line := range strings.Lines(strings.Join(settings, "\n")) {
		name, value, set := strings.Cut(strings.TrimSpace(line), "=")
		if set {
			n.properties[name] = value
		} else {
			delete(n.properties, name)
		}
	}
	var text []byte
	for _, name := range slices.Sorted(maps.Keys(n.properties)) {
		text = fmt.Appendf(text, "%s=%s\n", name, n.properties[name])
	}
	return os.WriteFile(n.PropertiesFile(), text, 0o644)
}

// SetRelease selects the release of the programs that start from now on.
func (n *Node) SetRelease(release string) { n.config.Release = release }

// Command returns a command that runs in the node's directory, and that does not outlive the caller's process.
func (n *Node) Command(program string, args ...string) *exec.Cmd {
	cmd := exec.Command(program, args...)
	cmd.Dir, cmd.SysProcAttr = n.Dir, proctest.DiesWithParent()
	return cmd
}

// Java returns a command that runs a class of the node's release.
func (n *Node) Java(class string, args ...string) (*exec.Cmd, error) {
	var classPath []string
	for _, profile := range append([]string{serverProfile(n.config.Release)}, n.config.Plugins...) {
		jars, err := Jars(profile)
		if err != nil {
			return nil, err
		}
		classPath = append(classPath, jars)
	}
	main := []string{"-cp", strings.Join(classPath, string(os.PathListSeparator)), class}
	return n.Command("java", slices.Concat(n.config.JVM, main, args)...), nil
}

// Format runs "kafka-storage format" with further flags.
func (n *Node) Format(flags ...string) error {
	args := append([]string{"format", "-t", ClusterID, "-c", n.PropertiesFile()}, flags...)
	cmd, err := n.Java("kafka.tools.StorageTool", args...)
	if err != nil {
		return err
	}
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("format: %w\n%s", err, out)
	}
	return nil
}

// Start launches the server, unless a process is running.
func (n *Node) Start() error {
	cmd, err := n.Java("kafka.Kafka", n.PropertiesFile())
	if err != nil {
		return err
	}
	cmd.Env = append(os.Environ(), n.config.Env...)
	return n.Launch(cmd)
}

// awaitBrokers waits until the node lists a number of brokers. It fails as soon as the process exits.
func (n *Node) awaitBrokers(ctx context.Context, count int) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(n.Addr), kgo.DisableClientMetrics())
	if err != nil {
		return err
	}
	defer client.Close()
	for n.Running() {
		request := kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}}
		response, err := request.RequestWith(ctx, client.SeedBrokers()[0])
		if err == nil {
			if len(response.Brokers) == count {
				return nil
			}
			err = fmt.Errorf("%d of %d brokers are listed", len(response.Brokers), count)
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("not ready: %w\n%s", err, n.LogTail(20))
		case <-time.After(20 * time.Millisecond):
		}
	}
	return fmt.Errorf("exited before it was ready: %w\n%s", n.Wait(), n.LogTail(20))
}
