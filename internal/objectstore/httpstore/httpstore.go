package httpstore

import (
	"crypto/md5"
	"crypto/tls"
	"crypto/x509"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"time"

	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/platform/text"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

const maxCAFile = 4 << 20

// GoogleMetadataHeader marks the requests to Google's metadata server.
const GoogleMetadataHeader = "Metadata-Flavor"

// NewTransport returns a transport that trusts the system's CAs and those in caFile, which may be empty.
// It uses HTTP/1.1, because stores limit the rate of each connection.
func NewTransport(fsys vfs.FS, caFile string) (*http.Transport, error) {
	roots, err := trustedCAs(fsys, caFile)
	if err != nil {
		return nil, fmt.Errorf("remote.storage.truststore.location: %w", err)
	}
	return &http.Transport{
		Proxy:               proxy,
		DialContext:         (&net.Dialer{Timeout: 10 * time.Second, Control: limitUnsent}).DialContext,
		TLSClientConfig:     &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12},
		TLSHandshakeTimeout: 10 * time.Second,
		IdleConnTimeout:     15 * time.Second, // short, because an upload fails if the server closes first
		MaxIdleConnsPerHost: 64,
		DisableCompression:  true,
	}, nil
}

func trustedCAs(fsys vfs.FS, name string) (*x509.CertPool, error) {
	if name == "" {
		return nil, nil
	}
	content, err := vfs.ReadNamed(fsys, name, maxCAFile)
	if err != nil {
		return nil, err
	}
	roots, err := x509.SystemCertPool()
	if err != nil {
		roots = x509.NewCertPool()
	}
	if !roots.AppendCertsFromPEM(text.Decode(content)) {
		return nil, fmt.Errorf("%s contains no PEM certificate; export the CA certificate in PEM format", name)
	}
	return roots, nil
}

// proxy honors HTTPS_PROXY and related variables, except for the link-local services that issue credentials: through
// a proxy they would return the proxy's identity.
func proxy(r *http.Request) (*url.URL, error) {
	addr, err := netip.ParseAddr(r.URL.Hostname())
	if err == nil && addr.IsLinkLocalUnicast() || r.Header.Get(GoogleMetadataHeader) != "" {
		return nil, nil
	}
	return http.ProxyFromEnvironment(r)
}

// Checksum returns the Content-MD5 of an upload, which is the only checksum that all stores verify.
func Checksum(src io.ReaderAt, size int64) ([]byte, error) {
	sum := md5.New()
	_, err := io.Copy(sum, io.NewSectionReader(src, 0, size))
	return sum.Sum(nil), err
}

// Explain returns the error of a request that got no complete response. It removes the URL, which may contain a
// signature, adds a remedy where one is known, and marks failures of the network as transient.
func Explain(err error) error {
	failed, unanswered := errors.AsType[*url.Error](err)
	if unanswered {
		err = failed.Err
	}
	switch {
	case has[x509.UnknownAuthorityError](err):
		return fmt.Errorf("%w; set remote.storage.truststore.location to the store's CA certificate, and restart the node if that file has changed", err)
	case has[*tls.CertificateVerificationError](err), has[tls.RecordHeaderError](err), errors.Is(err, http.ErrSchemeMismatch):
		return err
	case unanswered, has[*net.OpError](err), has[*xml.SyntaxError](err), errors.Is(err, io.ErrUnexpectedEOF):
		return objectstore.Transient(err)
	}
	return err
}

func has[E error](err error) bool {
	_, found := errors.AsType[E](err)
	return found
}
