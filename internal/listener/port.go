package listener

import (
	"crypto/tls"
	"errors"
	"net"
)

// Endpoint is what the connections to one port have in common. It does not change.
type Endpoint struct {
	Name string // the Kafka listener name, in upper case; clients get the brokers' addresses for this name
	SASL bool   // clients must authenticate first

	// TLS returns the configuration for the next connection. If it is nil, the port is plaintext.
	TLS func() *tls.Config
	// User maps a client's certificate to a user, or to "" if it has presented none. An error closes the
	// connection. If User is nil, certificates identify no user.
	User func(*tls.ConnectionState) (string, error)

	// Setting returns a property's effective value for this listener: listener.name.<name>.<property> if that
	// is set, and otherwise the property itself. It may be nil.
	Setting func(property string) string
}

// Plaintext is the default Endpoint of a port.
var Plaintext = &Endpoint{Name: "PLAINTEXT"}

// Port is a bound net.Listener. Clients that connect before Run wait in the kernel's accept queue.
type Port struct {
	net.Listener
	Endpoint *Endpoint // nil: Plaintext
}

// port is a Port that is being served.
type port struct {
	Port
	wake chan struct{} // has a token when a connection has ended or the limits have changed

	// These are guarded by the listener's mu.
	open int // open connections
	rate rate
}

// scarce is a net.Listener that notifies the sweep when Accept fails, because closing a silent connection may
// free the missing file descriptor.
type scarce struct {
	net.Listener
	listener *Listener
}

// Accept implements net.Listener.
func (s scarce) Accept() (net.Conn, error) {
	c, err := s.Listener.Accept()
	if err != nil && !errors.Is(err, net.ErrClosed) {
		s.listener.placeNeeded.Store(true)
	}
	return c, err
}
