package config

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

func TestOverriddenSettingsAreNoted(t *testing.T) {
	src := Sources{
		File: file(t, "num.partitions: 2\nbroker.rack: a\nlog.level: warn\n"),
		Environ: []string{
			"CHRONIK_NUM_PARTITIONS=3", "CHRONIK_BROKER_RACK=a", "CHRONIK_LOG_LEVEL_FILE=" + file(t, "debug"),
			"CHRONIK_LISTENER_NAME_PLAINTEXT_MAX_CONNECTIONS=5",
		},
		Flags: set("num.partitions=4", "listener.name.plaintext.max.connections=6"),
	}
	var got []string
	for _, n := range load(t, src).Notes() {
		got = append(got, fmt.Sprintf("%s %s %s", strings.TrimPrefix(n.Origin.Place, src.File), n.Outcome, n.Detail))
	}
	want := []string{
		":3 overridden by CHRONIK_LOG_LEVEL_FILE",
		":1 overridden by CHRONIK_NUM_PARTITIONS",
		"CHRONIK_NUM_PARTITIONS overridden by -o",
		"CHRONIK_LISTENER_NAME_PLAINTEXT_MAX_CONNECTIONS overridden by -o",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestVariablesWithKafkasEscapes(t *testing.T) {
	for variable, want := range map[string]string{
		"CHRONIK_LISTENER_NAME_SASL__PLAINTEXT_SCRAM___SHA___256_SASL_JAAS_CONFIG": "CHRONIK_LISTENER_NAME_SASL_PLAINTEXT_SCRAM_SHA_256_SASL_JAAS_CONFIG",
		"CHRONIK_SCRAM___SHA___256_SASL_JAAS_CONFIG":                               "CHRONIK_SCRAM_SHA_256_SASL_JAAS_CONFIG",
	} {
		_, err := Load(Sources{Environ: []string{"CHRONIK_LISTENERS=SASL_PLAINTEXT://:9092", variable + "=x"}})
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want a hint with %s", err, want)
		}
	}
}
