package s3

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"
	"strings"
	"sync/atomic"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/encrypt"
	"github.com/minio/minio-go/v7/pkg/s3utils"

	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/objectstore/httpstore"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

type store struct {
	client     *minio.Core
	transport  *http.Transport
	identity   *identity
	bucket     string
	region     string
	encryption encrypt.ServerSide
	versioned  *atomic.Bool // may be nil
}

var addressing = map[string]minio.BucketLookupType{"path": minio.BucketLookupPath, "virtual": minio.BucketLookupDNS}

// Open is the objectstore.Driver for s3:// and gs://.
func Open(u objectstore.URL, o objectstore.Options, fsys vfs.FS) (objectstore.Store, error) {
	endpoint, region, err := locate(u.Scheme, o)
	if err != nil {
		return nil, err
	}
	s := &store{bucket: u.Bucket, region: region}
	if u.Scheme == objectstore.SchemeS3 { // in Google Cloud Storage, every object has a generation
		s.versioned = o.Versioned
	}
	if s.transport, err = httpstore.NewTransport(fsys, o.CAFile); err != nil {
		return nil, err
	}
	if s.encryption, err = encryption(o); err != nil {
		return nil, err
	}
	s.identity = newIdentity(selectSource(o, region, fsys), s.transport)
	var transport http.RoundTripper = screen{s.transport, s.identity}
	if o.MetadataURL != "" {
		transport = bearer{transport, s.identity}
	} else if s3utils.IsAmazonEndpoint(*endpoint) {
		transport = rerouted{transport, s.identity, region}
	}
	s.client, err = minio.NewCore(endpoint.Host, &minio.Options{
		Creds: credentials.New(s.identity), Secure: endpoint.Scheme == "https", Transport: transport,
		Region: region, BucketLookup: addressing[o.Addressing], MaxRetries: 1, // counts attempts
	})
	if err != nil {
		return nil, err
	}
	s.client.SetS3EnableDualstack(strings.Contains(endpoint.Host, ".dualstack.")) // as in the AWS SDKs
	return s, nil
}

func encryption(o objectstore.Options) (encrypt.ServerSide, error) {
	switch {
	case o.Encryption == "sse-kms" || o.EncryptionKey != "":
		return encrypt.NewSSEKMS(o.EncryptionKey, nil)
	case o.Encryption == "sse-s3":
		return encrypt.NewSSE(), nil
	}
	return nil, nil
}

func (s *store) Put(ctx context.Context, key string, src io.ReaderAt, size int64) error {
	if err := s.identity.refresh(ctx); err != nil {
		return err
	}
	sum, err := httpstore.Checksum(src, size)
	if err != nil {
		return err
	}
	// The signature covers the checksum, so the payload needs no second hash.
	options := minio.PutObjectOptions{ServerSideEncryption: s.encryption, DisableContentSha256: true}
	info, err := s.client.PutObject(ctx, s.bucket, key, io.NewSectionReader(src, 0, size), size, base64.StdEncoding.EncodeToString(sum), "", options)
	if err == nil && s.versioned != nil {
		s.versioned.Store(info.VersionID != "" && info.VersionID != "null")
	}
	// MinIO also responds with AccessDenied if a concurrent deletion removes the directory of the new object.
	if minio.ToErrorResponse(err).Code == minio.AccessDenied {
		return objectstore.Transient(s.explain(err))
	}
	return s.explain(err)
}

func (s *store) Get(ctx context.Context, key string, off, length int64) (io.ReadCloser, error) {
	if err := s.identity.refresh(ctx); err != nil {
		return nil, err
	}
	var options minio.GetObjectOptions
	if length != objectstore.ToEnd {
		options.Set("Range", fmt.Sprintf("bytes=%d-%d", off, off+length-1))
	} else if off > 0 {
		options.Set("Range", fmt.Sprintf("bytes=%d-", off))
	}
	body, _, header, err := s.client.GetObject(ctx, s.bucket, key, options)
	if err != nil {
		return nil, s.explain(err)
	}
	return httpstore.Body(body, header, off)
}

func (s *store) List(ctx context.Context, prefix string) iter.Seq2[objectstore.Info, error] {
	return s.ListFrom(ctx, prefix, new(string))
}

// ListFrom implements objectstore.Resumer. The position is the last key.
func (s *store) ListFrom(ctx context.Context, prefix string, position *string) iter.Seq2[objectstore.Info, error] {
	return func(yield func(objectstore.Info, error) bool) {
		if err := s.list(ctx, prefix, position, yield); err != nil {
			yield(objectstore.Info{}, err)
		}
	}
}

func (s *store) list(ctx context.Context, prefix string, position *string, yield func(objectstore.Info, error) bool) error {
	if err := s.identity.refresh(ctx); err != nil {
		return err
	}
	options := minio.ListObjectsOptions{Prefix: prefix, StartAfter: *position, Recursive: true, FetchOwner: new(false)}
	for object := range s.client.ListObjectsIter(ctx, s.bucket, options) {
		if object.Err != nil {
			return s.explain(object.Err)
		}
		if options.StartAfter != "" && object.Key <= options.StartAfter {
			return errors.New("the listing was interrupted, and the store does not support start-after to continue it")
		}
		*position = object.Key
		if !yield(objectstore.Info{Key: object.Key, Size: object.Size}, nil) {
			return nil
		}
		if err := s.identity.refresh(ctx); err != nil { // for the next page
			return err
		}
	}
	return ctx.Err() // the client ends a canceled listing as if it were complete
}

func (s *store) Delete(ctx context.Context, key string) error {
	if err := s.identity.refresh(ctx); err != nil {
		return err
	}
	return s.explain(s.client.RemoveObject(ctx, s.bucket, key, minio.RemoveObjectOptions{}))
}

func (s *store) Close() error {
	s.transport.CloseIdleConnections()
	return nil
}

// explain maps an error of the client to its cause and remedy.
func (s *store) explain(err error) error {
	if rejected, ok := errors.AsType[rejection](err); ok {
		return rejected.cause
	}
	response, ok := errors.AsType[minio.ErrorResponse](err)
	if !ok {
		return httpstore.Explain(err)
	}
	detail := s.identity.describe(response)
	switch status, code := response.StatusCode, response.Code; {
	case code == minio.NoSuchKey:
		return objectstore.ErrNotFound
	case code == "InvalidObjectState":
		return fmt.Errorf("%w; restore it to a storage class that allows reads, and remove the rule that archives objects", objectstore.ErrArchived)
	case code == "RetentionPolicyNotMet" || code == "ObjectUnderActiveHold" || code == "ObjectLockedByBucketPolicy":
		// These are the codes of Google Cloud Storage and Cloudflare R2. S3's Object Lock adds a version or a delete marker.
		return fmt.Errorf("%w (%s); it cannot change until the lock ends", objectstore.ErrLocked, code)
	case code == minio.NoSuchBucket:
		return fmt.Errorf("%w; create the bucket %s, or correct its name in the store's URL", objectstore.ErrNoBucket, s.bucket)
	case status == http.StatusRequestedRangeNotSatisfiable:
		return fmt.Errorf("%w: it ends before the requested range", objectstore.ErrTruncated)
	case status <= http.StatusBadRequest && response.Region != "" && response.Region != s.region:
		return fmt.Errorf("%s; set remote.storage.region=%s, or restore.region for the source of a restore", detail, response.Region)
	case code == "RequestTimeTooSkewed":
		return fmt.Errorf("%s; correct this node's clock", detail)
	case status == http.StatusUnauthorized || status == http.StatusForbidden || code == "ExpiredToken" || code == "InvalidToken":
		s.identity.distrust()
		return fmt.Errorf("%w (%s); check the credentials from %s and their permissions", objectstore.ErrDenied, detail, s.identity.source.name)
	}
	return errors.New(detail)
}
