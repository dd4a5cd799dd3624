package kafkaenv

import (
	"slices"
	"strings"
	"testing"
)

func TestRegistryVariables(t *testing.T) {
	const common = ` SCHEMA_REGISTRY_HOST_NAME=schema-registry SCHEMA_REGISTRY_KAFKASTORE_BOOTSTRAP_SERVERS=kafka:9092
		SCHEMA_REGISTRY_URL=http://schema-registry:8081 SCHEMA_REGISTRY_PORT=tcp://10.0.0.1:8081 SCHEMA_REGISTRY_MODE_MUTABILITY=false
		SCHEMA_REGISTRY_AVRO_COMPATIBILITY_LEVEL=full SCHEMA_REGISTRY_SCHEMA_COMPATIBILITY_LEVEL=none
		SCHEMA_REGISTRY_ACCESS_CONTROL_ALLOW_ORIGIN='*' SCHEMA_REGISTRY_KAFKASTORE_TOPIC=schemas`
	const mutability, basic = "SCHEMA_REGISTRY_MODE_MUTABILITY", "SCHEMA_REGISTRY_AUTHENTICATION_METHOD"
	const realm = " SCHEMA_REGISTRY_AUTHENTICATION_REALM=r "
	const mutualTLS = "SCHEMA_REGISTRY_LISTENER_NAME_HTTPS_SSL_CLIENT_AUTH"
	for environ, want := range map[string]struct {
		listeners string
		cautions  []string
	}{
		"": {},
		"CHRONIK_REGISTRY_LISTENERS=http://:8081":                                        {"http://:8081", []string{mutability}},
		"SCHEMA_REGISTRY_LISTENERS=http://0.0.0.0:8081":                                  {"http://0.0.0.0:8081", []string{mutability}},
		"SCHEMA_REGISTRY_LISTENERS=http://schema-registry:8085":                          {"http://:8085", []string{mutability}},
		"SCHEMA_REGISTRY_LISTENERS=http://sr:1,http://localhost:1/":                      {"http://:1", []string{mutability}},
		"SCHEMA_REGISTRY_LISTENERS=http://sr:1,http://[::1]:1":                           {"http://:1", []string{mutability}},
		"SCHEMA_REGISTRY_LISTENERS=http://[::1]:1":                                       {"http://[::1]:1", []string{mutability}},
		"SCHEMA_REGISTRY_LISTENERS=http://sr:1,http://localhost:2":                       {"http://:1,http://localhost:2", []string{mutability}},
		"SCHEMA_REGISTRY_LISTENERS=http://:8081 " + basic + "=BASIC":                     {"", []string{registryListeners}},
		"SCHEMA_REGISTRY_LISTENERS=http://:1" + realm + basic + "=NONE":                  {"http://:1", []string{mutability}},
		"SCHEMA_REGISTRY_LISTENERS=http://:1" + realm + basic + "=BASIC":                 {"", []string{registryListeners}},
		"SCHEMA_REGISTRY_LISTENERS=http://:1 " + mutualTLS + "=false":                    {"http://:1", []string{mutability}},
		"SCHEMA_REGISTRY_LISTENERS=http://:1 " + mutualTLS + "ENTICATION=none":           {"http://:1", []string{mutability}},
		"SCHEMA_REGISTRY_LISTENERS=https://:1 " + mutualTLS + "=true " + basic + "=NONE": {"", []string{registryListeners}},
		"SCHEMA_REGISTRY_LISTENERS=https://:1 " + mutualTLS + "=true":                    {"", []string{registryListeners}},
		"CHRONIK_REGISTRY_LISTENERS=http://:8081 " + basic + "=BASIC":                    {"http://:8081", []string{basic, mutability}},
		"CHRONIK_REGISTRY_LISTENERS=http://:1 SCHEMA_REGISTRY_LISTENERS=x":               {"http://:1", []string{mutability}},
	} {
		cfg, err := load(t, strings.Fields(environ+common))
		if err != nil {
			t.Fatalf("%s: %v", environ, err)
		}
		var cautions []string
		for _, n := range cfg.Notes() {
			if n.Caution {
				cautions = append(cautions, n.Name)
			}
		}
		if got := strings.Join(cfg.RegistryListenerList, ","); got != want.listeners || !slices.Equal(cautions, want.cautions) {
			t.Errorf("%s: got the listeners %q and warnings about %q, want %+v", environ, got, cautions, want)
		}
		settings := strings.Join(append([]string{cfg.RegistryCompatibility, cfg.RegistryExternalTopic}, cfg.RegistryAllowedOrigins...), " ")
		if want.listeners != "" && settings != "full schemas *" {
			t.Errorf("%s: got the settings %q", environ, settings)
		}
		if !slices.Contains(cfg.WithoutEffect(), "SCHEMA_REGISTRY_KAFKASTORE_BOOTSTRAP_SERVERS") {
			t.Errorf("%s: the node reports only %q", environ, cfg.WithoutEffect())
		}
	}
	cfg, err := load(t, strings.Fields("SCHEMA_REGISTRY_URL=http://other:8081 SCHEMA_REGISTRY_SERVICE_HOST=10.0.0.1 SCHEMA_REGISTRY_USER=app"))
	if err != nil || len(cfg.Notes()) > 0 {
		t.Errorf("the variables of an external registry's clients cause an error (%v) or a note", err)
	}
}
