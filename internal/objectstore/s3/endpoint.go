package s3

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/minio/minio-go/v7/pkg/s3utils"
	"github.com/minio/minio-go/v7/pkg/signer"

	"github.com/chronik-stream/chronik/internal/objectstore"
)

const defaultRegion = "us-east-1"

// locate always returns a region, because the client would otherwise need permission to look it up.
func locate(scheme string, o objectstore.Options) (endpoint *url.URL, region string, err error) {
	if scheme == objectstore.SchemeGCS {
		endpoint, err = objectstore.ParseEndpoint(cmp.Or(o.Endpoint, "https://storage.googleapis.com"))
		return endpoint, cmp.Or(o.Region, "auto"), err
	}
	// The client replaces the global endpoint with the region's.
	endpoint, err = objectstore.ParseEndpoint(cmp.Or(o.Endpoint, objectstore.AWSEndpoint("S3"), "https://s3.amazonaws.com"))
	if err == nil && endpoint.Path != "" {
		err = errors.New("must not have a path")
	}
	if err != nil { // the configuration has checked o.Endpoint
		return nil, "", fmt.Errorf("AWS_ENDPOINT_URL_S3 or AWS_ENDPOINT_URL %w", err)
	}
	region = cmp.Or(o.Region, s3utils.GetRegionFromURL(*endpoint), env("AWS_REGION"), env("AWS_DEFAULT_REGION"), defaultRegion)
	return endpoint, region, nil
}

// stsEndpoint returns the address of the service that issues the credentials of roles.
func stsEndpoint(region string) string {
	return cmp.Or(objectstore.AWSEndpoint("STS"), "https://sts."+regionDomain(region))
}

// partitions maps the prefixes of regions to their DNS domains, where those are not amazonaws.com.
var partitions = map[string]string{
	"cn-": "amazonaws.com.cn", "eusc-": "amazonaws.eu", "us-iso-": "c2s.ic.gov", "us-isob-": "sc2s.sgov.gov",
	"us-isof-": "csp.hci.ic.gov", "eu-isoe-": "cloud.adc-e.uk",
}

func regionDomain(region string) string {
	for prefix, domain := range partitions {
		if strings.HasPrefix(region, prefix) {
			return region + "." + domain
		}
	}
	return region + ".amazonaws.com"
}

// rerouted is a transport for AWS. The client has a fixed list of regions, and addresses us-east-1 for all others.
// rerouted sends those requests to their own region.
type rerouted struct {
	next     http.RoundTripper
	identity *identity
	region   string
}

// RoundTrip implements http.RoundTripper.
func (t rerouted) RoundTrip(r *http.Request) (*http.Response, error) {
	service, misdirected := strings.CutSuffix(r.URL.Host, "."+regionDomain(defaultRegion))
	if !misdirected || t.region == defaultRegion {
		return t.next.RoundTrip(r)
	}
	r = r.Clone(r.Context())
	r.URL.Host = service + "." + regionDomain(t.region)
	r.Host = r.URL.Host
	r.Header.Del("Authorization")
	key := t.identity.current.Load()
	return t.next.RoundTrip(signer.SignV4(*r, key.AccessKeyID, key.SecretAccessKey, key.SessionToken, t.region))
}
