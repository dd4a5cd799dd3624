//go:build !cgo

package clients

import "testing"

// newRdkafka lets the other tests compile without cgo.
func newRdkafka(t *testing.T, _ []string) testClient {
	t.Fatal("librdkafka needs CGO_ENABLED=1 and a C compiler")
	return nil
}
