package source

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestRequestsSkipABrokerWithAnInvalidCertificate(t *testing.T) {
	onRedirected(t, "source", func(t *testing.T, r *redirected) {
		r.target.Store(r.start("source", 9003, 9004, 9005))
		dial := r.o.Dial
		r.o.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
			if strings.HasSuffix(address, ":9004") {
				return nil, &handshakeError{address, &tls.CertificateVerificationError{Err: errors.New("expired")}}
			}
			return dial(ctx, network, address)
		}
		r.wantCluster(r.client(), "source")
		for range 12 {
			if _, err := r.client().Request(t.Context(), kmsg.NewPtrDescribeClientQuotasRequest()); err != nil {
				t.Fatal(err)
			}
		}
	})
}

func TestATLSAlertIsNotTheSizeOfAResponse(t *testing.T) {
	onRedirected(t, "source", func(t *testing.T, r *redirected) {
		var brokers sync.WaitGroup
		defer brokers.Wait()
		r.o.Dial = func(context.Context, string, string) (net.Conn, error) {
			conn, broker := net.Pipe()
			brokers.Go(func() {
				defer broker.Close()
				_, err := broker.Read(make([]byte, 1024))
				if err == nil {
					_, err = broker.Write([]byte{tlsAlert, 3, 3, 0})
				}
				if err != nil {
					t.Log(err) // the client may cancel an attempt
				}
			})
			return conn, nil
		}
		_, err := r.client().ClusterID(t.Context())
		if !NotConnected(err) || !strings.HasSuffix(err.Error(), "to SSL or SASL_SSL") {
			t.Errorf("got %v", err)
		}
	})
}

func TestAnAlertInAHandshakeDoesNotBlameTheSecurityProtocol(t *testing.T) {
	err := Explain(&handshakeError{"b:1", &net.OpError{Op: "remote error", Err: errors.New("tls: handshake failure")}})
	if !strings.Contains(err.Error(), "ssl.cipher.suites") {
		t.Errorf("got %v", err)
	}
}
