// Package s3 is the object store driver for Amazon S3, compatible stores, and Google Cloud Storage.
package s3
