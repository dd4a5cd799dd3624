package config

import (
	"strings"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/objectstore"
)

func TestTheSourceInheritsTheAccessToTheSameService(t *testing.T) {
	const (
		private, other = "http://127.0.0.1:8", "http://127.0.0.1:9"
		own            = "remote.storage.url=s3://new remote.storage.endpoint.url=" + private + " remote.storage.region=r " +
			"remote.storage.access.key.id=id remote.storage.secret.key=secret remote.storage.token=t " +
			"remote.storage.request.timeout.ms=5000 restore.from="
	)
	for given, want := range map[string]objectstore.Options{
		"s3://old":                    {Endpoint: private, Region: "r", AccessKeyID: "id", SecretKey: "secret", Token: "t"},
		"s3://old restore.region=far": {Endpoint: private, Region: "far", AccessKeyID: "id", SecretKey: "secret", Token: "t"},
		"s3://old restore.access.key.id=reader restore.secret.key=key": {Endpoint: private, Region: "r", AccessKeyID: "reader", SecretKey: "key"},
		"s3://old restore.endpoint.url=" + other:                       {Endpoint: other},
		"gs://old restore.gcs.metadata.url=" + other:                   {MetadataURL: other},
		"file:///old": {},
	} {
		want.URL, want.Addressing, want.Timeout = strings.Fields(given)[0], "auto", 5*time.Second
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
