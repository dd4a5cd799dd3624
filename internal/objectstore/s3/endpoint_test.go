package s3

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

func TestRequestsGoToTheConfiguredService(t *testing.T) {
	// The mock returns the host and the signature's scope as an error.
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.WriteHeader(http.StatusConflict)
		fmt.Fprintf(w, "<Error><Code>Echo</Code><Message>%s %s</Message></Error>", r.Host, strings.Split(r.Header.Get("Authorization"), "/")[2])
	}))
	defer server.Close()
	dialMock := func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, server.Listener.Addr().String())
	}
	for _, c := range []struct{ endpoint, region, variables, want string }{
		{want: "bucket.s3.us-east-1.amazonaws.com us-east-1"},
		{region: "eu-west-3", want: "bucket.s3.eu-west-3.amazonaws.com eu-west-3"},
		{region: "eu-future-9", want: "bucket.s3.eu-future-9.amazonaws.com eu-future-9"},
		{variables: "REGION=eusc-de-east-1", want: "bucket.s3.eusc-de-east-1.amazonaws.eu eusc-de-east-1"},
		{endpoint: "https://s3.dualstack.eu-future-9.amazonaws.com", want: "bucket.s3.dualstack.eu-future-9.amazonaws.com eu-future-9"},
		{variables: "ENDPOINT_URL=http://all.test", want: "all.test us-east-1"},
		{variables: "ENDPOINT_URL=http://all.test ENDPOINT_URL_S3=http://s3.test/", want: "s3.test us-east-1"},
		{endpoint: "http://own.test", variables: "ENDPOINT_URL_S3=http://s3.test", want: "own.test us-east-1"},
		{variables: "ENDPOINT_URL=http://all.test IGNORE_CONFIGURED_ENDPOINT_URLS=true", want: "bucket.s3.us-east-1.amazonaws.com"},
		{variables: "ENDPOINT_URL=all.test", want: "AWS_ENDPOINT_URL must start with https://"},
	} {
		isolate(t, c.variables)
		o := staticKey
		o.Endpoint, o.Region = c.endpoint, c.region
		s, err := Open(objectstore.URL{Scheme: objectstore.SchemeS3, Bucket: "bucket"}, o, vfs.OS{})
		if err == nil {
			transport := s.(*store).transport
			transport.Proxy, transport.DialContext, transport.DialTLSContext = nil, dialMock, dialMock
			err = s.Delete(t.Context(), "a")
		}
		if !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}
