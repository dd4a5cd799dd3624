package objectstore

import (
	"errors"
	"net/url"
	"path"
	"strings"
	"sync/atomic"
	"time"
)

// The schemes of store URLs.
const (
	SchemeS3    = "s3"
	SchemeGCS   = "gs"
	SchemeAzure = "azure"
	SchemeFile  = "file"
)

// Options selects a store and the means to access it. Only URL is required.
type Options struct {
	URL        string // see ParseURL
	Endpoint   string // replaces the provider's public endpoint
	Region     string
	Addressing string // of S3 buckets: "path", "virtual", or anything else to select by endpoint
	CAFile     string // PEM certificates to trust in addition to the system's
	Account    string // the Azure storage account
	CreateDir  bool   // the first upload creates the directory of a file URL

	Timeout time.Duration // without progress; see WithRetries

	// AbandonedAfter is the age at which a listing of a file URL removes the upload of a crashed process. 0 means a day.
	AbandonedAfter time.Duration

	// Versioned, if not nil, records whether the last upload got a version, which outlives its deletion. Only S3 reports that.
	Versioned *atomic.Bool

	// Without these, the driver uses the identity that the environment provides.
	AccessKeyID string
	SecretKey   string // for Azure, the account key
	Token       string // an S3 session token, or an Azure shared access signature
	MetadataURL string // of the server that issues tokens for GCS

	Encryption    string // "sse-s3", "sse-kms", or anything else for the bucket's default
	EncryptionKey string // names a KMS key or an Azure encryption scope
}

// Location identifies the store, and contains no secret. It omits the endpoint, because nodes may reach one store
// through different addresses. It is empty if the URL is invalid.
func (o Options) Location() string {
	u, err := ParseURL(o.URL)
	if err != nil {
		return ""
	}
	if u.Scheme == SchemeAzure && o.Account != "" {
		u.Bucket += "@" + o.Account
	}
	return u.String()
}

// String returns the location, so that printing options reveals no secret.
func (o Options) String() string { return o.Location() }

// URL is a parsed store URL.
type URL struct {
	Scheme string
	Bucket string // empty for a directory
	Path   string // without slashes at either end
}

// ParseURL parses s3://BUCKET/PREFIX, gs://BUCKET/PREFIX, azure://CONTAINER/PREFIX or file:///DIRECTORY. The prefix
// is optional. Errors do not quote the text, which may contain credentials.
func ParseURL(text string) (URL, error) {
	errSyntax := errors.New("must be s3://BUCKET/PREFIX, gs://BUCKET/PREFIX, azure://CONTAINER/PREFIX or file:///DIRECTORY")
	parsed, err := url.Parse(text)
	if err != nil {
		return URL{}, errSyntax
	}
	if parsed.User != nil || strings.ContainsAny(text, "?#") {
		return URL{}, errors.New("must not contain credentials or parameters; they have separate settings")
	}
	u := URL{Scheme: parsed.Scheme, Bucket: parsed.Host, Path: strings.Trim(parsed.Path, "/")}
	switch u.Scheme {
	case SchemeFile:
		if u.Path = path.Clean("/" + u.Path)[1:]; u.Bucket != "" || u.Path == "" {
			return URL{}, errors.New("must name an absolute directory after three slashes, as in file:///mnt/tier")
		}
	case SchemeS3, SchemeGCS, SchemeAzure:
		if CheckKey(u.Bucket) != nil {
			return URL{}, errors.New("must name a bucket or container after the two slashes; the endpoint is a separate setting")
		}
		if u.Path != "" && CheckKey(u.Path) != nil {
			return URL{}, errInvalidKey
		}
	default:
		return URL{}, errSyntax
	}
	return u, nil
}

// String returns the canonical form of the URL.
func (u URL) String() string {
	return strings.TrimSuffix(u.Scheme+"://"+u.Bucket+"/"+(&url.URL{Path: u.Path}).EscapedPath(), "/")
}

// ParseEndpoint parses the address of a store's service. Errors do not quote the text, which may contain credentials.
func ParseEndpoint(text string) (*url.URL, error) {
	u, err := url.Parse(strings.TrimRight(text, "/"))
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "" {
		return nil, errors.New("must start with https:// or http:// and a host, as in https://minio.example.com:9000")
	}
	if strings.ContainsAny(text, "@?#") {
		return nil, errors.New("must not contain credentials or parameters; they have separate settings")
	}
	return u, nil
}
