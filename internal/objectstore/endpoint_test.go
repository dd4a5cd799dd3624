package objectstore_test

import (
	"testing"

	"github.com/chronik-stream/chronik/internal/objectstore"
)

func TestTheEnvironmentSuppliesOnlyTheEndpointOfS3(t *testing.T) {
	t.Setenv("AWS_IGNORE_CONFIGURED_ENDPOINT_URLS", "")
	t.Setenv("AWS_ENDPOINT_URL_S3", "")
	t.Setenv("AWS_ENDPOINT_URL", "http://variable.test/")
	for _, c := range []struct{ url, endpoint, want string }{
		{"s3://bucket", "", "http://variable.test"},
		{"s3://bucket", "http://property.test", "http://property.test"},
		{"gs://bucket", "", ""},
		{"file:///store", "", ""},
	} {
		if got := (objectstore.Options{URL: c.url, Endpoint: c.endpoint}).EffectiveEndpoint(); got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}
