package main

import (
	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/objectstore/azure"
	"github.com/chronik-stream/chronik/internal/objectstore/s3"
)

// Only this program links the cloud SDKs; applications that embed a node in their tests do not.
func init() {
	objectstore.Register(objectstore.SchemeS3, s3.Open)
	objectstore.Register(objectstore.SchemeGCS, s3.Open)
	objectstore.Register(objectstore.SchemeAzure, azure.Open)
}
