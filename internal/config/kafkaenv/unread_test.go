package kafkaenv

import (
	"slices"
	"testing"

	"github.com/rogpeppe/go-internal/txtar"
)

func TestUnreadSourcesAreReported(t *testing.T) {
	variables := []string{"BROKER_ID_COMMAND", "KAFKA_NODE_ID_COMMAND", "KAFKA_EXTRA_FLAGS", "KAFKA_MOUNTED_CONF_DIR", "EXTRA_ARGS", "JAVA_TOOL_OPTIONS"}
	paths := []string{
		"/etc/kafka/docker/server.properties", "/etc/confluent/docker/kafka.properties.template", "/bitnami/kafka/config/server.properties",
		"/etc/kafka/server.properties", "/docker-entrypoint-initdb.d/acls.sh", "/mnt/shared/config/log4j2.yaml",
	}
	var environ []string
	for _, name := range variables {
		environ = append(environ, name+"=x")
	}
	files := []txtar.File{
		{Name: "/proc/self/mounts", Data: []byte("/dev/sda /etc/kafka/server.properties ext4 ro 0 0\n")},
		{Name: "/opt/kafka/config/server.properties"}, // part of the image
	}
	for _, path := range paths {
		files = append(files, txtar.File{Name: path})
	}
	cfg, err := load(t, environ, files...)
	if err != nil {
		t.Fatal(err)
	}
	got, want := cfg.WithoutEffect(), slices.Concat(variables, paths)
	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) {
		t.Errorf("reported %q, want %q", got, want)
	}
}
