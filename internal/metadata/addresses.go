package metadata

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// SharedAddresses describes each address that two unfenced brokers advertise. Clients reach at most one of them
// there, so the other one's partitions can be neither written nor read.
//
// Each machine has its own loopback addresses, and a listener for local clients may well be localhost:9092 on all of
// them. Those are reported only for brokers that reach each other over loopback.
func (i *Image) SharedAddresses() (lines []string) {
	owners := map[string]int32{}
	for _, b := range i.Brokers() {
		raftHost, _, _ := net.SplitHostPort(b.RaftAddr)
		for _, l := range b.Listeners {
			if b.Fenced || isLoopback(l.Host) && !isLoopback(raftHost) {
				continue
			}
			address := net.JoinHostPort(strings.ToLower(l.Host), strconv.Itoa(int(l.Port)))
			owner, taken := owners[address]
			if !taken {
				owners[address] = b.ID
				continue
			}
			line := fmt.Sprintf("nodes %d and %d both advertise %s, so clients cannot reach one of them; correct its advertised.listeners or --advertised-addr", owner, b.ID, address)
			if owner != b.ID && !slices.Contains(lines, line) {
				lines = append(lines, line)
			}
		}
	}
	return lines
}

func isLoopback(host string) bool {
	ip, err := netip.ParseAddr(host)
	return err == nil && ip.IsLoopback() || strings.EqualFold(host, "localhost")
}
