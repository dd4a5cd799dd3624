// Package objectstore stores named blobs in a bucket or a shared directory.
//
// A Store has only the operations that all object stores agree on: put, ranged get, list and delete. It needs no
// conditional write and no multipart upload, so an interrupted request leaves nothing to abort.
//
// Drivers send each request once, and mark the failures that may pass as a TransientError. Open adds the one layer
// that retries them and abandons stalled requests, so callers need neither a retry loop nor a deadline for a request.
//
// The directory store is built in. The cloud stores are in subpackages, which the main package registers, so that
// programs that embed a node do not link the cloud SDKs.
package objectstore
