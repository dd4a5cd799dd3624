package kraft

import (
	"fmt"
	"net/netip"
	"strings"
)

// MatchingHost returns the spelling in which Kafka matches the host of an ACL. Kafka compares it as text with Java's form
// of the client's address, which has all eight groups of an IPv6 address and no IPv4-mapped prefix. Kafka parses a
// network, unless it has that prefix.
func MatchingHost(host string) string {
	const mappedBits = 96
	network, err := netip.ParsePrefix(host)
	if err == nil && network.Addr().Is4In6() && network.Bits() >= mappedBits {
		return netip.PrefixFrom(network.Addr().Unmap(), network.Bits()-mappedBits).String()
	}
	address, err := netip.ParseAddr(host)
	if err != nil {
		return host
	}
	address = address.Unmap()
	if address.Is4() {
		return address.String()
	}
	p := address.As16()
	var groups []string
	for i := 0; i < len(p); i += 2 {
		groups = append(groups, fmt.Sprintf("%x", int(p[i])<<8|int(p[i+1])))
	}
	text := strings.Join(groups, ":")
	if address.Zone() != "" {
		text += "%" + address.Zone()
	}
	return text
}

// DependsOnZone reports whether the match of an ACL's host depends on an IPv6 zone, which Java appends to link-local addresses.
func DependsOnZone(host string) bool {
	address, err := netip.ParseAddr(host)
	return err == nil && (address.Zone() != "" || address.Unmap().Is6() && address.IsLinkLocalUnicast())
}
