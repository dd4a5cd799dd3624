package source

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"

	"github.com/chronik-stream/chronik/internal/client/properties"
)

const checkNetwork = "check that the source is running, and that this node can reach its bootstrap servers and advertised addresses"

// unanswered is a request whose connection has closed. That also happens when another request on it times out, and the
// library's message then promises a retry that it no longer makes.
type unanswered struct{ err error }

func (unanswered) Error() string { return "the source did not respond before the connection closed" }

func (e unanswered) Unwrap() error { return e.err }

// handshakeError is a failed TLS handshake.
type handshakeError struct {
	address string
	err     error
}

func (e *handshakeError) Error() string {
	return fmt.Sprintf("the TLS handshake with %s failed: %v", e.address, e.err)
}

func (e *handshakeError) Unwrap() error { return e.err }

// loginError is a failure to get a ticket or a token, or to have it checked.
type loginError struct{ error }

func (e loginError) Unwrap() error { return e.error }

// markedLogin returns the errors of a mechanism as loginError.
type markedLogin struct{ sasl.Mechanism }

func (m markedLogin) Authenticate(ctx context.Context, address string) (sasl.Session, []byte, error) {
	session, token, err := m.Mechanism.Authenticate(ctx, address)
	if err != nil {
		err = loginError{err}
	}
	return session, token, err
}

// NotConnected reports whether a request has failed for lack of an authenticated connection. Such an error does not
// show whether the source supports the request.
func NotConnected(err error) bool {
	op, _ := errors.AsType[*net.OpError](err)
	return op != nil && op.Op == "dial" || is[*handshakeError](err) || NotAuthenticated(err)
}

// NotAuthenticated reports whether a broker is running, but TLS or SASL authentication has failed in either direction.
func NotAuthenticated(err error) bool {
	op, _ := errors.AsType[*net.OpError](err)
	return op != nil && op.Op == "remote error" || is[*tls.CertificateVerificationError](err) || errors.Is(err, errTLSRequired) ||
		is[loginError](err) || is[*properties.RejectedTicketError](err) ||
		errors.Is(err, kerr.SaslAuthenticationFailed) || errors.Is(err, kerr.UnsupportedSaslMechanism) || errors.Is(err, kerr.IllegalSaslState)
}

// explained is an error with its remedy.
type explained struct {
	err    error
	remedy string
}

func (e *explained) Error() string { return strings.TrimSuffix(e.err.Error(), ".") + "; " + e.remedy }

func (e *explained) Unwrap() error { return e.err }

// Explain adds the remedy to an error of a connection, of TLS, of SASL, of authorization or of storage. It returns
// other errors, and errors that are already explained, unchanged.
func Explain(err error) error {
	if err == nil || is[*explained](err) || is[*blocked](err) || is[properties.ProviderError](err) {
		return err
	}
	if remedy := remedy(err); remedy != "" {
		return &explained{err, remedy}
	}
	if kgo.IsRetryableBrokerErr(err) && !is[*net.OpError](err) {
		return &explained{unanswered{err}, checkNetwork}
	}
	return err
}

// Unreachable reports whether an error means that the source does not accept connections, or does not respond.
func Unreachable(err error) bool {
	e, found := errors.AsType[*explained](Explain(err))
	return found && e.remedy == checkNetwork
}

// Down reports whether an error is expected while the source is not running, also behind a proxy.
func Down(err error) bool {
	return !NotAuthenticated(err) && (is[*net.OpError](err) || is[*handshakeError](err) || errors.Is(err, errNoBrokers) || Unreachable(err))
}

func remedy(err error) string {
	const file = " in the mirror's properties file"
	op, _ := errors.AsType[*net.OpError](err)
	switch {
	case is[x509.UnknownAuthorityError](err):
		return "set ssl.truststore.location" + file + " to the CA that issued the source's certificates"
	case is[x509.HostnameError](err):
		return "use a name from that certificate in bootstrap.servers and in the source's advertised listeners, or reissue the certificate"
	case is[*tls.CertificateVerificationError](err):
		return "renew the source's certificate, or check this node's clock"
	case op != nil && op.Op == "remote error" && strings.Contains(op.Err.Error(), "certificate"):
		return "set ssl.keystore.location" + file + " to an unexpired client certificate from a CA that the source trusts"
	case errors.Is(err, errTLSRequired):
		return "set security.protocol" + file + " to SSL or SASL_SSL"
	case op != nil && op.Op == "remote error" && is[*handshakeError](err):
		return "check that the source's listener accepts the ssl.enabled.protocols, ssl.cipher.suites and client certificate" + file
	case errors.Is(err, errClosedEarly), is[*kgo.ErrFirstReadEOF](err):
		return "if a proxy has that address, check its broker; otherwise check that security.protocol" + file + " matches the source's listener"
	case is[*handshakeError](err), errors.Is(err, kerr.IllegalSaslState):
		return "check that security.protocol" + file + " matches the source's listener"
	case errors.Is(err, kerr.UnsupportedSaslMechanism):
		return "set sasl.mechanism" + file + " to a mechanism that the source enables"
	case errors.Is(err, kerr.SaslAuthenticationFailed):
		return "check the credentials and sasl.mechanism" + file
	case errors.Is(err, kerr.TopicAuthorizationFailed):
		return "on the source, grant the mirror's user READ and DESCRIBE_CONFIGS on the topic"
	case errors.Is(err, kerr.GroupAuthorizationFailed):
		return "on the source, grant the mirror's user DESCRIBE on the group"
	case errors.Is(err, kerr.ClusterAuthorizationFailed):
		return "on the source, grant the mirror's user DESCRIBE and DESCRIBE_CONFIGS on the cluster"
	case errors.Is(err, kerr.CorruptMessage), errors.Is(err, kerr.KafkaStorageError):
		return "the source cannot read its records; if this persists, check its brokers' logs, and repair the partition there"
	case errors.Is(err, kerr.OffsetNotAvailable):
		return "if this persists, start the source's replicas, or lower min.insync.replicas there"
	case op != nil && (op.Op == "dial" || op.Timeout()), errors.Is(err, context.DeadlineExceeded):
		return checkNetwork
	}
	return ""
}

func is[E error](err error) bool {
	_, ok := errors.AsType[E](err)
	return ok
}
