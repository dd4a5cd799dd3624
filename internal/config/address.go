package config

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// ParsePeers reads the items of a peer list, id@host:port each, and returns them in id order.
func ParsePeers(items []string) ([]Peer, error) {
	var peers []Peer
	for _, item := range items {
		p, err := parsePeer(item)
		if err != nil {
			return nil, err
		}
		for _, other := range peers {
			switch {
			case other.ID == p.ID:
				return nil, fmt.Errorf("lists node %d twice, as %s and as %s; node ids must be unique", p.ID, other, p)
			case other.Addr() == p.Addr():
				return nil, fmt.Errorf("nodes %d and %d have the same address %s; Raft addresses must be unique", other.ID, p.ID, p.Addr())
			}
		}
		peers = append(peers, p)
	}
	slices.SortFunc(peers, func(a, b Peer) int { return cmp.Compare(a.ID, b.ID) })
	return peers, nil
}

func parsePeer(item string) (Peer, error) {
	id, addr, ok := strings.Cut(item, "@")
	if !ok {
		return Peer{}, fmt.Errorf("invalid peer %q; use id@host:port, as in 2@localhost:5002", item)
	}
	n, err := strconv.ParseInt(id, 10, 32)
	if err != nil || n < 0 {
		return Peer{}, fmt.Errorf("invalid peer %q: %q is not a node id (0 to 2147483647)", item, id)
	}
	host, port, err := splitAddr(addr)
	if err != nil {
		return Peer{}, fmt.Errorf("invalid peer %q: %v", item, err)
	}
	if port == 0 {
		return Peer{}, fmt.Errorf("invalid peer %q: the port must be between 1 and 65535", item)
	}
	if IsWildcard(host) {
		return Peer{}, fmt.Errorf("invalid peer %q: cannot connect to %s; use the node's host name or IP address", item, hostText(host))
	}
	return Peer{ID: int32(n), Host: host, Port: port}, nil
}

func checkPeer(item string) error {
	_, err := parsePeer(item)
	return err
}

// checkJoin checks the address of another node.
func checkJoin(addr string) error {
	host, port, err := splitAddr(addr)
	switch {
	case err != nil:
		return err
	case port == 0:
		return fmt.Errorf("%q: the port must be between 1 and 65535", addr)
	case IsWildcard(host):
		return fmt.Errorf("%q: cannot connect to %s; use the node's host name or IP address", addr, hostText(host))
	}
	return nil
}

// clusterIDForm has the characters of both base64 alphabets. Kafka accepts any text, and such ids are in wide use.
var clusterIDForm = regexp.MustCompile(`^[A-Za-z0-9._+/=-]{1,128}$`)

func checkClusterID(id string) error {
	if !clusterIDForm.MatchString(id) {
		return errors.New("must be 1 to 128 letters, digits or characters of ._+/=-")
	}
	return nil
}

// splitAddr reads host:port; the host may be empty.
func splitAddr(addr string) (host string, port int32, err error) {
	if err := notURL(addr); err != nil {
		return "", 0, err
	}
	host, p, err := net.SplitHostPort(addr)
	if err != nil {
		return "", 0, fmt.Errorf("%q is not host:port", addr)
	}
	n, err := strconv.ParseUint(p, 10, 32)
	if err != nil || n > 65535 {
		return "", 0, fmt.Errorf("port %q must be between 0 and 65535", p)
	}
	if err := checkHost(host); err != nil {
		return "", 0, err
	}
	return host, int32(n), nil
}

func notURL(s string) error {
	if scheme, rest, ok := strings.Cut(s, "://"); ok {
		return fmt.Errorf("%q is a URL; remove %s:// and use %s", s, scheme, strings.TrimSuffix(rest, "/"))
	}
	return nil
}

func checkHost(host string) error {
	if err := notURL(host); err != nil {
		return err
	}
	if strings.ContainsAny(host, "/@ ,[]") || strings.Contains(host, ":") && net.ParseIP(strings.Split(host, "%")[0]) == nil {
		return fmt.Errorf("%q is not a host name or address", host)
	}
	return nil
}

func checkBindAddr(s string) error {
	if s == "*" {
		return nil
	}
	if _, _, err := net.SplitHostPort(s); err == nil {
		return fmt.Errorf("must not include a port; set the port with kafka.port")
	}
	return checkHost(s)
}

func checkAdvertisedHost(host string) error {
	if IsWildcard(host) {
		return fmt.Errorf("nodes cannot connect to %s; use a host name or IP address that they can reach", host)
	}
	return checkHost(host)
}

func checkListenAddr(s string) error {
	_, _, err := splitAddr(s)
	return err
}

// checkAdvertisedAddr refuses an address to which no client can connect.
func checkAdvertisedAddr(s string) error {
	host, port, err := advertised(s)
	switch {
	case err != nil:
		return err
	case IsWildcard(host):
		return fmt.Errorf("clients cannot connect to %s; use a host name or IP address that they can reach", hostText(host))
	case port == 0 && strings.HasSuffix(s, ":0"):
		return fmt.Errorf("clients cannot connect to port 0; omit the port to advertise the Kafka port")
	}
	return nil
}

// advertised reads host or host:port; port 0 means that none is given.
func advertised(s string) (host string, port int32, err error) {
	if strings.HasPrefix(s, "[") && strings.HasSuffix(s, "]") {
		s = s[1 : len(s)-1]
	} else if strings.Count(s, ":") == 1 || strings.HasPrefix(s, "[") {
		return splitAddr(s)
	}
	return s, 0, checkHost(s)
}

// IsWildcard reports whether a host stands for all addresses of a machine.
func IsWildcard(host string) bool {
	ip := net.ParseIP(host)
	return host == "" || host == "*" || ip != nil && ip.IsUnspecified()
}

// IsLoopback reports whether a host is localhost or a loopback address.
func IsLoopback(host string) bool {
	ip := net.ParseIP(host)
	return host == "localhost" || ip != nil && ip.IsLoopback()
}

func hostText(host string) string {
	if host == "" {
		return "an empty host"
	}
	return host
}

// Machine has the functions of the operating system that the choice of an advertised address needs.
type Machine struct {
	Hostname   func() (string, error)
	Resolves   func(ctx context.Context, host string) bool
	Interfaces func() ([]net.Addr, error)
}

// ThisMachine asks the operating system.
func ThisMachine() Machine {
	return Machine{
		Hostname: os.Hostname,
		Resolves: func(ctx context.Context, host string) bool {
			addrs, err := net.DefaultResolver.LookupHost(ctx, host)
			return err == nil && len(addrs) > 0
		},
		Interfaces: net.InterfaceAddrs,
	}
}

// hostNameWait is how long name servers may take. If one is down, the next is asked after 5 s, and that must not change the
// advertised address.
const hostNameWait = 15 * time.Second

// reachedBy returns the host by which others reach what is bound to an address of this machine, and why it is that.
func (m Machine) reachedBy(ctx context.Context, bound string) (host, why string) {
	switch {
	case bound == "127.0.0.1" || bound == "::1" || bound == "localhost":
		return "localhost", "the Kafka port is bound to loopback"
	case !IsWildcard(bound):
		return bound, "the bind address of the Kafka port"
	}
	ctx, cancel := context.WithTimeout(ctx, hostNameWait)
	defer cancel()
	if name, err := m.Hostname(); err == nil && name != "" && m.Resolves(ctx, name) {
		return name, "the machine's host name"
	}
	late := ""
	if ctx.Err() != nil {
		late = fmt.Sprintf("; the DNS lookup of its host name timed out after %v, so set advertised.addr or advertised.listeners", hostNameWait)
	}
	if addrs, err := m.Interfaces(); err == nil {
		for _, a := range addrs {
			if n, ok := a.(*net.IPNet); ok && n.IP.IsGlobalUnicast() {
				return n.IP.String(), "the machine's first non-loopback address" + late
			}
		}
	}
	return "localhost", "the machine has no resolvable host name and only loopback addresses" + late
}

// Override is the number of connections that one host may have.
type Override struct {
	Host        string // an address or a host name
	Connections int32
}

// ParseOverrides reads max.connections.per.ip.overrides: host:connections,... The host of an IPv6 address may stand in brackets.
func ParseOverrides(text string) ([]Override, error) {
	var list []Override
	for _, item := range splitList(text) {
		at := strings.LastIndexByte(item, ':')
		if at <= 0 {
			return nil, fmt.Errorf("%q is not host:connections", item)
		}
		n, err := strconv.ParseInt(strings.TrimSpace(item[at+1:]), 10, 32)
		if err != nil || n < 0 {
			return nil, fmt.Errorf("%q does not end with a connection count", item)
		}
		host := strings.Trim(strings.TrimSpace(item[:at]), "[]")
		if host == "" {
			return nil, fmt.Errorf("%q has no host", item)
		}
		list = append(list, Override{Host: host, Connections: int32(n)})
	}
	return list, nil
}

func checkOverrides(text string) error {
	_, err := ParseOverrides(text)
	return err
}
