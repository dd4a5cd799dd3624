package config

import (
	"strings"
	"testing"
)

func TestInvalidCollectorIsRejected(t *testing.T) {
	for setting, want := range map[string]string{
		"telemetry.otlp.url=localhost:4318":               "must be an http or https URL",
		"telemetry.otlp.url=http://:4318":                 "must be an http or https URL",
		"telemetry.otlp.url=http://app:hunter2@localhost": "set telemetry.otlp.authorization",
		"telemetry.otlp.authorization=Bearer\nhunter2":    "line breaks",
	} {
		_, err := Load(Sources{Flags: set(setting)})
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: error %v; want %q without the secret", setting, err, want)
		}
	}
}
