package proctest

import (
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
)

// The range is below the kernel's ephemeral ports, so that a stopped node does not lose its port to an outgoing
// connection.
const (
	firstPort = 12000
	portCount = 19000
)

// reservations keeps the sockets reachable, because the garbage collector would close them.
var reservations struct {
	sync.Mutex
	sockets []net.PacketConn
}

// FreePorts returns n free TCP ports of 127.0.0.1, and reserves them until the process exits.
//
// A TCP port is unbound until its server starts, and again during each restart. Tests that run concurrently,
// also in other processes, therefore claim a port by binding the UDP port with the same number.
func FreePorts(n int) ([]int, error) {
	var ports []int
	start := rand.N(portCount)
	for i := 0; i < portCount && len(ports) < n; i++ {
		port := firstPort + (start+i)%portCount
		if reserve(port) {
			ports = append(ports, port)
		}
	}
	if len(ports) < n {
		return nil, fmt.Errorf("proctest: 127.0.0.1 has only %d of %d free ports", len(ports), n)
	}
	return ports, nil
}

// FreePortPair reserves a port and the port at a distance above it, and returns the lower one.
func FreePortPair(distance int) (int, error) {
	for range 100 {
		ports, err := FreePorts(1)
		if err != nil {
			return 0, err
		}
		if reserve(ports[0] + distance) {
			return ports[0], nil
		}
	}
	return 0, fmt.Errorf("proctest: found no two free ports at a distance of %d", distance)
}

func reserve(port int) bool {
	addr := fmt.Sprintf("127.0.0.1:%d", port)
	claim, err := net.ListenPacket("udp", addr)
	if err != nil {
		return false
	}
	probe, err := net.Listen("tcp", addr)
	if err != nil {
		claim.Close()
		return false
	}
	probe.Close()
	reservations.Lock()
	defer reservations.Unlock()
	reservations.sockets = append(reservations.sockets, claim)
	return true
}
