package kafkaenv

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/config/kafkaconf"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

var mountedConfigDirs = append([]string{"/mnt/shared/config"}, bitnamiConfigDirs...)

// MountedFile returns the server.properties that is mounted where one of the images expects it, or "".
func MountedFile(fsys vfs.FS) string {
	return find(fsys, "server.properties", mountedConfigDirs)
}

// find returns the path of a file in the first directory that has it, or "". An inaccessible file counts as present, so
// that reading it fails instead of the node starting without it.
func find(fsys vfs.FS, name string, dirs []string) string {
	for _, dir := range dirs {
		if found, err := vfs.Exists(fsys, path.Join(dir, name)); found || err != nil {
			return path.Join(dir, name)
		}
	}
	return ""
}

// mountPoints returns a function that reports whether a path is a mount point.
func mountPoints(fsys vfs.FS) func(string) bool {
	mounts, _ := vfs.ReadFile(fsys, "/proc/self/mounts") // other systems have no containers
	return func(path string) bool { return strings.Contains(string(mounts), " "+path+" ") }
}

// dataDir returns the default data directory. Each image has another one, and the variables do not reliably identify the
// image, so the mounted volume decides.
func dataDir(fsys vfs.FS) string {
	mounted := mountPoints(fsys)
	if slices.ContainsFunc([]string{"/bitnami", "/bitnami/kafka", "/bitnami/kafka/data"}, mounted) {
		return "/bitnami/kafka/data"
	}
	for _, dir := range []string{"/tmp/kafka-logs", "/tmp/kraft-combined-logs"} {
		if mounted(dir) {
			return dir
		}
	}
	return "/var/lib/kafka/data"
}

// addressing lists the properties that show that the operator has planned how the node is reached.
var addressing = []string{
	"listeners", "advertised.listeners", "bind.addr", "host.name", "port", "advertised.host.name", "advertised.port",
	"peers", "join", "raft.addr", "controller.quorum.voters", "controller.quorum.bootstrap.servers", "zookeeper.connect",
}

// defaultListeners binds the advertised ports on all interfaces. A node without any addresses advertises localhost, for
// a client that uses a published port.
func (r *reader) defaultListeners() {
	var items []string
	for _, l := range r.Listeners("advertised.listeners") {
		items = append(items, fmt.Sprintf("%s://:%d", l.Name, l.Port))
	}
	if len(items) > 0 && (r.variables["KAFKA_ADVERTISED_LISTENERS"] != "" || len(items) > 1) {
		r.Default("listeners", strings.Join(items, ","))
	}
	if len(r.file) == 0 && !slices.ContainsFunc(addressing, r.Has) {
		r.Default("advertised.addr", "localhost")
	}
	if r.isBitnami() && strings.Contains(r.Text("listeners"), "CONTROLLER://") {
		r.Fill("controller.listener.names", "CONTROLLER", origin(bitnamiPrefix+"CONTROLLER_LISTENER_NAMES"))
	}
}

// readSecrets applies the variables of the Apache and Confluent images that name files in /etc/kafka/secrets.
func (r *reader) readSecrets() {
	// The images prefer these variables to the properties only if the name of a listener ends in SSL.
	preferred := strings.Contains(r.Text("advertised.listeners"), "SSL://")
	checksClients := slices.Contains([]string{"required", "requested"}, r.variables["KAFKA_SSL_CLIENT_AUTH"]) // or they skip the trust store
	for _, secret := range []struct{ variable, property string }{
		{"KAFKA_SSL_KEYSTORE_FILENAME", "ssl.keystore.location"},
		{"KAFKA_SSL_KEYSTORE_CREDENTIALS", "ssl.keystore.password"},
		{"KAFKA_SSL_KEY_CREDENTIALS", "ssl.key.password"},
		{"KAFKA_SSL_TRUSTSTORE_FILENAME", "ssl.truststore.location"},
		{"KAFKA_SSL_TRUSTSTORE_CREDENTIALS", "ssl.truststore.password"},
	} {
		if r.Has(secret.property) && !preferred {
			continue
		}
		if in, ok := r.use(secret.variable); ok {
			in.Text = path.Join("/etc/kafka/secrets", in.Text)
			if strings.HasSuffix(secret.property, ".password") {
				in.Text = r.readPassword(secret.variable, in.Text)
			}
			if strings.HasPrefix(secret.property, "ssl.truststore.") && (!preferred || !checksClients) {
				r.mayBeIgnored(secret.property, in)
			}
			r.Put(secret.property, in)
		}
	}
}

// mayBeIgnored records a setup variable that would change a property, but that Kafka's image may not have applied.
func (r *reader) mayBeIgnored(property string, in config.Input) {
	if r.Text(property) != in.Text {
		r.Differs(in.Origin, kafkaconf.Difference{
			Why:  "Kafka's image may ignore this variable in this configuration",
			Hint: "remove it, and set " + property + " to the value that you want",
		})
	}
}

// readPassword is readFile without the path in its error, because a common mistake is to give the password as the name.
func (r *reader) readPassword(variable, file string) string {
	password, err := config.ReadValue(r.fs, file)
	if err != nil {
		r.Fail(&config.Error{
			Name: variable, Why: "does not name a readable text file in /etc/kafka/secrets",
			Hint: "mount the file with the password there, and make it readable for this process",
		})
	}
	return password
}
