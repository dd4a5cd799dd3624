package azure

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/streaming"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/blob"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/bloberror"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/blockblob"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/container"

	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/objectstore/httpstore"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

type store struct {
	client     *container.Client
	transport  *http.Transport
	container  string
	source     string // of the credentials
	encryption *blob.CPKScopeInfo
}

// Open is the objectstore.Driver for azure://.
func Open(u objectstore.URL, o objectstore.Options, fsys vfs.FS) (objectstore.Store, error) {
	transport, err := httpstore.NewTransport(fsys, o.CAFile)
	if err != nil {
		return nil, err
	}
	s := &store{transport: transport, container: u.Bucket}
	if o.EncryptionKey != "" {
		s.encryption = &blob.CPKScopeInfo{EncryptionScope: &o.EncryptionKey}
	}
	if s.client, s.source, err = newClient(u.Bucket, o, transport); err != nil {
		return nil, err
	}
	return s, nil
}

func (s *store) Put(ctx context.Context, key string, src io.ReaderAt, size int64) error {
	sum, err := httpstore.Checksum(src, size)
	if err != nil {
		return err
	}
	options := &blockblob.UploadOptions{TransactionalValidation: blob.TransferValidationTypeMD5(sum), CPKScopeInfo: s.encryption}
	_, err = s.client.NewBlockBlobClient(key).Upload(ctx, streaming.NopCloser(io.NewSectionReader(src, 0, size)), options)
	return s.explain(err)
}

func (s *store) Get(ctx context.Context, key string, off, length int64) (io.ReadCloser, error) {
	if length == objectstore.ToEnd {
		length = blob.CountToEnd
	}
	options := &blob.DownloadStreamOptions{Range: blob.HTTPRange{Offset: off, Count: length}}
	response, err := s.client.NewBlobClient(key).DownloadStream(ctx, options)
	if err != nil {
		return nil, s.explain(err)
	}
	if err := httpstore.CheckRange(value(response.ContentRange), off); err != nil {
		return nil, errors.Join(err, response.Body.Close())
	}
	return response.Body, nil
}

func (s *store) List(ctx context.Context, prefix string) iter.Seq2[objectstore.Info, error] {
	return func(yield func(objectstore.Info, error) bool) {
		for pages := s.client.NewListBlobsFlatPager(&container.ListBlobsFlatOptions{Prefix: &prefix}); pages.More(); {
			page, err := pages.NextPage(ctx)
			if err == nil && page.Segment == nil {
				err = errors.New("the response is not a list of blobs; check remote.storage.endpoint.url")
			}
			if err != nil {
				yield(objectstore.Info{}, s.explain(err))
				return
			}
			for _, item := range page.Segment.BlobItems {
				if !yield(objectstore.Info{Key: value(item.Name), Size: value(value(item.Properties).ContentLength)}, nil) {
					return
				}
			}
		}
	}
}

func (s *store) Delete(ctx context.Context, key string) error {
	_, err := s.client.NewBlobClient(key).Delete(ctx, nil)
	return s.explain(err)
}

func (s *store) Close() error {
	s.transport.CloseIdleConnections()
	return nil
}

// explain maps an error of the client to its cause and remedy. It omits the response body, which can quote a signature.
func (s *store) explain(err error) error {
	response, ok := errors.AsType[*azcore.ResponseError](err)
	if !ok {
		return httpstore.Explain(err)
	}
	switch status, code := response.StatusCode, bloberror.Code(response.ErrorCode); {
	case code == bloberror.BlobNotFound:
		return objectstore.ErrNotFound
	case code == bloberror.ContainerNotFound:
		return fmt.Errorf("%w; create the container %s, or correct remote.storage.url", objectstore.ErrNoBucket, s.container)
	case status == http.StatusRequestedRangeNotSatisfiable:
		return fmt.Errorf("%w: it ends before the requested range", objectstore.ErrTruncated)
	case status == http.StatusUnauthorized || status == http.StatusForbidden:
		return fmt.Errorf("%w (%s); check the credentials from %s and their permissions", objectstore.ErrDenied, code, s.source)
	default:
		return fmt.Errorf("the store responded with %d %s %s", status, http.StatusText(status), code)
	}
}

// value returns an optional field of a response, or its zero value.
func value[T any](p *T) (v T) {
	if p != nil {
		v = *p
	}
	return v
}
