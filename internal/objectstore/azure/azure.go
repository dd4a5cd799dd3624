package azure

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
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
	var raw *http.Response
	response, err := s.client.NewBlobClient(key).DownloadStream(policy.WithCaptureResponse(ctx, &raw), options)
	if err != nil {
		return nil, s.explain(err)
	}
	if response.BlobType == nil || !httpstore.DescribesObject(raw.Header) {
		response.Body.Close()
		return nil, httpstore.Foreign(raw.StatusCode, raw.Header)
	}
	return httpstore.Body(response.Body, raw.Header, off)
}

func (s *store) List(ctx context.Context, prefix string) iter.Seq2[objectstore.Info, error] {
	return s.ListFrom(ctx, prefix, new(string))
}

// ListFrom implements objectstore.Resumer. The position is the marker of the next page.
func (s *store) ListFrom(ctx context.Context, prefix string, position *string) iter.Seq2[objectstore.Info, error] {
	return func(yield func(objectstore.Info, error) bool) {
		options := &container.ListBlobsFlatOptions{Prefix: &prefix}
		if *position != "" {
			options.Marker = new(*position)
		}
		for pages := s.client.NewListBlobsFlatPager(options); pages.More(); {
			var raw *http.Response
			page, err := pages.NextPage(policy.WithCaptureResponse(ctx, &raw))
			if raw != nil && raw.StatusCode == http.StatusOK && page.Segment == nil { // whether or not the body is valid XML
				err = httpstore.Foreign(raw.StatusCode, raw.Header)
			}
			if err != nil {
				yield(objectstore.Info{}, s.explain(err))
				return
			}
			for _, item := range page.Segment.BlobItems {
				properties := value(item.Properties)
				if value(properties.ResourceType) == "directory" { // only an account with a hierarchical namespace has those
					continue
				}
				if !yield(objectstore.Info{Key: value(item.Name), Size: value(properties.ContentLength)}, nil) {
					return
				}
			}
			*position = value(page.NextMarker)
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
	status, code, header := response.StatusCode, bloberror.Code(response.ErrorCode), response.RawResponse.Header
	failure := fmt.Errorf("the store responded with %d %s %s", status, http.StatusText(status), code)
	switch {
	case code == bloberror.BlobNotFound:
		return objectstore.ErrNotFound
	case code == bloberror.BlobArchived || code == bloberror.BlobBeingRehydrated:
		return fmt.Errorf("%w; rehydrate it to an online tier, and remove the rule that archives blobs", objectstore.ErrArchived)
	case code == bloberror.BlobImmutableDueToPolicy || code == "BlobImmutableDueToLegalHold":
		return fmt.Errorf("%w (%s); it cannot change until the lock ends", objectstore.ErrLocked, code)
	case code == bloberror.ContainerNotFound:
		return fmt.Errorf("%w; create the container %s, or correct its name in the store's URL", objectstore.ErrNoBucket, s.container)
	case status == http.StatusRequestedRangeNotSatisfiable:
		return fmt.Errorf("%w: it ends before the requested range", objectstore.ErrTruncated)
	case code == "":
		return httpstore.Foreign(status, header)
	case status == http.StatusUnauthorized || status == http.StatusForbidden:
		return fmt.Errorf("%w (%s); check the credentials from %s and their permissions", objectstore.ErrDenied, code, s.source)
	case httpstore.IsTransient(status):
		return httpstore.Transient(failure, header)
	}
	return failure
}

// value returns an optional field of a response, or its zero value.
func value[T any](p *T) (v T) {
	if p != nil {
		v = *p
	}
	return v
}
