package proctest

import (
	"fmt"
	"net"
	"testing"
)

func TestAPortIsReservedOnceAndStaysUsable(t *testing.T) {
	ports, err := FreePorts(3)
	if err != nil {
		t.Fatal(err)
	}
	for _, port := range ports {
		if reserve(port) {
			t.Errorf("port %d was reserved twice", port)
		}
		listener, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", port))
		if err != nil {
			t.Fatal(err)
		}
		listener.Close()
	}
}
