package kafkaconf

import (
	"fmt"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/objectstore"
)

// Every configuration must load, as it does in releases without tiered storage.
func TestStoragePlugins(t *testing.T) {
	const (
		secret = "hunter22"
		plugin = config.TieringEnable + "=true " + config.StoragePlugin + "="
		aiven  = plugin + aivenPlugin + " .chunk.size=4194304 .storage.backend.class=" + aivenBackends
		s3     = aiven + "s3.S3Storage .storage.s3.bucket.name=b .storage.aws.access.key.id=i .storage.aws.secret.access.key=" + secret
		gcs    = aiven + "gcs.GcsStorage .storage.gcs.bucket.name=b .storage.gcs.credentials.json=" + secret
		azure  = aiven + "azure.AzureBlobStorage .storage.azure.container.name=c"
	)
	type options = objectstore.Options
	for _, c := range []struct {
		file   string // spaces separate the lines, and a leading dot stands for "rsm.config."
		want   options
		reason string
	}{
		{
			file: s3 + " .key.prefix=kafka/ .storage.s3.region=r .storage.s3.endpoint.url=http://minio:9000 .storage.s3.path.style.access.enabled=true",
			want: options{URL: "s3://b/kafka", Endpoint: "http://minio:9000", Region: "r", Addressing: "path", AccessKeyID: "i", SecretKey: secret},
		},
		{file: gcs + " remote.storage.access.key.id=i remote.storage.secret.key=" + secret, want: options{URL: "gs://b", AccessKeyID: "i", SecretKey: secret}},
		{file: azure + " .storage.azure.account.name=abc .storage.azure.sas.token=" + secret, want: options{URL: "azure://c", Account: "abc", Token: secret}},
		{
			file: azure + " .storage.azure.connection.string=AccountName=abc;AccountKey=" + secret + "AA==;EndpointSuffix=example.net",
			want: options{URL: "azure://c", Account: "abc", SecretKey: secret + "AA==", Endpoint: "https://abc.blob.example.net"},
		},
		{file: aiven + "filesystem.FileSystemStorage .storage.root=/d", want: options{URL: "file:///d"}},
		{file: plugin + config.LocalTieredStorage + " remote.log.storage.manager.impl.prefix=my. my.dir=/d", want: options{URL: "file:///d", CreateDir: true}},
		{file: s3 + " remote.storage.url=file:///d", want: options{URL: "file:///d"}},

		{file: plugin + "com.example.Tape .password=" + secret, reason: "com.example.Tape is not supported"},
		{file: plugin + config.LocalTieredStorage, reason: "rsm.config.dir: is required"},
		{file: s3 + " " + config.TieringEnable + "=false", reason: "no object store"},
		{file: s3 + " .encryption.enabled=true", reason: "rsm.config.encryption.enabled"},
		{file: s3 + " .segment.format=iceberg", reason: "Iceberg"},
		{file: s3 + " .storage.aws.credentials.provider.class=com.example.Vault", reason: "provider.class"},
		{file: s3 + " .storage.aws.secret.access.key=${env:ABSENT}", reason: "ABSENT"},
		{file: s3 + " .storage.s3.endpoint.url=http://i:" + secret + "@minio", reason: "must not contain credentials"},
		{file: s3 + " log.local.retention.ms=-1", reason: "log.local.retention.ms"},
		{file: gcs, reason: "HMAC"},
	} {
		loaded, err := load(t, strings.NewReplacer(" .", "\nrsm.config.", " ", "\n").Replace(c.file))
		if err != nil {
			t.Errorf("%s: %v", c.file, err)
			continue
		}
		got, err := loaded.Tiering.Store()
		got.Addressing, got.Encryption, got.Timeout = strings.TrimPrefix(got.Addressing, "auto"), "", 0
		if got != c.want || !strings.Contains(fmt.Sprint(err), c.reason) {
			t.Errorf("%s:\ngot %#v, %v\nwant %#v, %s", c.file, got, err, c.want, c.reason)
		}
		if report := fmt.Sprint(loaded.Notes(), err); strings.Contains(report, secret) {
			t.Errorf("the secret appears in %s", report)
		}
	}
}
