package objectstore

import (
	"cmp"
	"os"
	"strings"
)

// EffectiveEndpoint returns the endpoint that the options or the environment specify, or "" for the provider's public one.
func (o Options) EffectiveEndpoint() string {
	if u, err := ParseURL(o.URL); err == nil && u.Scheme == SchemeS3 {
		return cmp.Or(o.Endpoint, AWSEndpoint("S3"))
	}
	return o.Endpoint
}

// AWSEndpoint returns the endpoint that the environment specifies for an AWS service, or "".
func AWSEndpoint(service string) string {
	env := func(name string) string { return strings.TrimSpace(os.Getenv(name)) }
	if strings.EqualFold(env("AWS_IGNORE_CONFIGURED_ENDPOINT_URLS"), "true") {
		return ""
	}
	return strings.TrimRight(cmp.Or(env("AWS_ENDPOINT_URL_"+service), env("AWS_ENDPOINT_URL")), "/")
}
