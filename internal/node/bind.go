package node

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"syscall"
)

// addressNotAvailable are the system errors for an address that no interface of the machine has; the second is that of Windows.
var addressNotAvailable = []error{syscall.EADDRNOTAVAIL, syscall.Errno(10049)}

// bindError makes the error for a port that cannot be bound, which says what to do. hostFlag and portFlag are the flags that set the
// two parts of the address.
func bindError(what, addr, hostFlag, portFlag string, err error) error {
	advice := "stop the process that uses it, or change the port in " + portFlag
	var unknown *net.DNSError
	switch {
	case errors.Is(err, addressNotAvailable[0]), errors.Is(err, addressNotAvailable[1]):
		advice = "no interface of this machine has that address; set " + hostFlag + " to a local address, or omit it"
	case errors.As(err, &unknown) && unknown.Temporary():
		advice = "check this machine's DNS, or set " + hostFlag + " to an IP address"
	case errors.As(err, &unknown):
		advice = "set " + hostFlag + " to an address of this machine, or omit it"
	case errors.Is(err, fs.ErrPermission):
		advice = "this user is not permitted to bind it; set " + portFlag + " to a port above 1023"
	}
	var op *net.OpError
	if errors.As(err, &op) {
		err = op.Err // without the address, which the message already has
	}
	return fmt.Errorf("cannot bind the %s port to %s: %w; %s", what, addr, err, advice)
}
