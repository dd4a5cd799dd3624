package config

import (
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/objectstore"
)

func TestTheSourceInheritsAllAccessSettingsOrNone(t *testing.T) {
	const own = "remote.storage.url=s3://new remote.storage.access.key.id=id remote.storage.secret.key=secret "
	for given, want := range map[string]objectstore.Options{
		"restore.from=s3://old": {URL: "s3://old", Addressing: "auto", AccessKeyID: "id", SecretKey: "secret"},
		"restore.from=s3://old restore.endpoint.url=http://127.0.0.1:9": {URL: "s3://old", Addressing: "auto", Endpoint: "http://127.0.0.1:9"},
		"restore.from=file:///old":                                      {URL: "file:///old", Addressing: "auto"},
	} {
		r := load(t, Sources{Flags: set(strings.Fields(own + given)...)}).Restore
		if r.Source != want || strings.Contains(r.String(), "secret") {
			t.Errorf("%s yields %#v, shown as %s", given, r.Source, r)
		}
	}
}

func TestInvalidRestoreSettings(t *testing.T) {
	for given, want := range map[string]string{
		"restore.point=7":                                 "restore.from",
		"restore.from=/old":                               "file:///DIRECTORY",
		"restore.from=file:///old kafka.import=true":      "kafka.import",
		"restore.from=file:///old restore.region=us":      "restore.region",
		"restore.from=s3://old restore.access.key.id=key": "restore.secret.key",
	} {
		if _, err := Load(Sources{Flags: set(strings.Fields(given)...)}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want an error with %q", given, err, want)
		}
	}
}
