// Package azure is the object store driver for Azure Blob Storage.
package azure
