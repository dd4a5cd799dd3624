package s3

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"
	"net/url"
	"os"
	"strings"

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
}

var addressing = map[string]minio.BucketLookupType{"path": minio.BucketLookupPath, "virtual": minio.BucketLookupDNS}

// Open is the objectstore.Driver for s3:// and gs://.
func Open(u objectstore.URL, o objectstore.Options, fsys vfs.FS) (objectstore.Store, error) {
	endpoint, region, err := locate(u.Scheme, o)
	if err != nil {
		return nil, err
	}
	s := &store{bucket: u.Bucket, region: region}
	if s.transport, err = httpstore.NewTransport(fsys, o.CAFile); err != nil {
		return nil, err
	}
	if s.encryption, err = encryption(o); err != nil {
		return nil, err
	}
	s.identity = newIdentity(selectSource(o, region, fsys), s.transport)
	s.client, err = minio.NewCore(endpoint.Host, &minio.Options{
		Creds: credentials.New(s.identity), Secure: endpoint.Scheme == "https", Transport: s.transport,
		Region: region, BucketLookup: addressing[o.Addressing], MaxRetries: 1, // counts attempts
	})
	if err != nil {
		return nil, err
	}
	s.client.SetS3EnableDualstack(strings.Contains(endpoint.Host, ".dualstack.")) // as in the AWS SDKs
	return s, nil
}

// locate always returns a region, because the client would otherwise need permission to look it up.
func locate(scheme string, o objectstore.Options) (endpoint *url.URL, region string, err error) {
	if scheme == objectstore.SchemeGCS {
		endpoint, err = objectstore.ParseEndpoint(cmp.Or(o.Endpoint, "https://storage.googleapis.com"))
		return endpoint, cmp.Or(o.Region, "auto"), err
	}
	// The client replaces the global endpoint with the region's.
	if endpoint, err = objectstore.ParseEndpoint(cmp.Or(o.Endpoint, "https://s3.amazonaws.com")); err != nil {
		return nil, "", err
	}
	region = cmp.Or(o.Region, s3utils.GetRegionFromURL(*endpoint), os.Getenv("AWS_REGION"), os.Getenv("AWS_DEFAULT_REGION"), "us-east-1")
	return endpoint, region, nil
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
	_, err = s.client.PutObject(ctx, s.bucket, key, io.NewSectionReader(src, 0, size), size, base64.StdEncoding.EncodeToString(sum), "", options)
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
	if err := httpstore.CheckRange(header.Get("Content-Range"), off); err != nil {
		return nil, errors.Join(err, body.Close())
	}
	return body, nil
}

func (s *store) List(ctx context.Context, prefix string) iter.Seq2[objectstore.Info, error] {
	return func(yield func(objectstore.Info, error) bool) {
		if err := s.list(ctx, prefix, yield); err != nil {
			yield(objectstore.Info{}, err)
		}
	}
}

func (s *store) list(ctx context.Context, prefix string, yield func(objectstore.Info, error) bool) error {
	if err := s.identity.refresh(ctx); err != nil {
		return err
	}
	options := minio.ListObjectsOptions{Prefix: prefix, Recursive: true, FetchOwner: new(false)}
	for object := range s.client.ListObjectsIter(ctx, s.bucket, options) {
		if object.Err != nil {
			return s.explain(object.Err)
		}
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
	response, ok := errors.AsType[minio.ErrorResponse](err)
	if !ok {
		return httpstore.Explain(err)
	}
	detail := s.identity.redact(response.Code + ": " + strings.TrimSuffix(response.Error(), "."))
	switch status, code := response.StatusCode, response.Code; {
	case code == minio.NoSuchKey:
		return objectstore.ErrNotFound
	case code == minio.NoSuchBucket:
		return fmt.Errorf("%w; create the bucket %s, or correct remote.storage.url", objectstore.ErrNoBucket, s.bucket)
	case status == http.StatusRequestedRangeNotSatisfiable:
		return fmt.Errorf("%w: it ends before the requested range", objectstore.ErrTruncated)
	case status <= http.StatusBadRequest && response.Region != "" && response.Region != s.region:
		return fmt.Errorf("%s; set remote.storage.region=%s", detail, response.Region)
	case code == "RequestTimeTooSkewed":
		return fmt.Errorf("%s; correct this node's clock", detail)
	case status == http.StatusUnauthorized || status == http.StatusForbidden || code == "ExpiredToken" || code == "InvalidToken":
		return fmt.Errorf("%w (%s); check the credentials from %s and their permissions", objectstore.ErrDenied, detail, s.identity.source.name)
	}
	return errors.New(detail)
}
