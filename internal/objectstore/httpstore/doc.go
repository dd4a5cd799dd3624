// Package httpstore has what the drivers of HTTP object stores share: the transport, checksums and response checks.
package httpstore
