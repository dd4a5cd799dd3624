package hosts

import (
	"errors"
	"fmt"
	"os/exec"
	"strconv"
	"strings"
	"sync/atomic"
)

// Network is a router with a host at each of its links. The clients' host is this program itself.
type Network struct {
	hosts map[int]bool
	rules atomic.Int32 // of the router, so far; each has a number of its own
}

const (
	router   = "router"
	routerIP = "192.0.2.1"
	linkName = "eth0" // at each host
)

func newNetwork() (*Network, error) {
	if err := run("ip", "netns", "add", router); err != nil {
		return nil, err
	}
	if err := run("nsenter", "--net="+namespace(router), "sh", "-c", "echo 1 > /proc/sys/net/ipv4/ip_forward"); err != nil {
		return nil, err
	}
	n := &Network{hosts: map[int]bool{}}
	return n, n.addHost(Clients)
}

// addHost links a host to the router, once.
func (n *Network) addHost(host int) error {
	if n.hosts[host] {
		return nil
	}
	n.hosts[host] = true
	in := func(namespace string, args ...string) []string {
		return append([]string{"ip", "-n", namespace}, args...)
	}
	link := []string{"ip", "link", "add", linkName}
	here := func(args ...string) []string { return append([]string{"ip"}, args...) }
	if host != Clients {
		if err := run("ip", "netns", "add", name(host)); err != nil {
			return err
		}
		link = append(link, "netns", name(host))
		here = func(args ...string) []string { return in(name(host), args...) }
	}
	for _, command := range [][]string{
		append(link, "type", "veth", "peer", "name", name(host), "netns", router),
		here("link", "set", "lo", "up"),
		here("addr", "add", n.Addr(host)+"/32", "dev", linkName),
		here("link", "set", linkName, "up"),
		here("route", "add", routerIP, "dev", linkName),
		here("route", "add", "default", "via", routerIP),
		in(router, "addr", "add", routerIP+"/32", "dev", name(host)),
		in(router, "link", "set", name(host), "up"),
		in(router, "route", "add", n.Addr(host), "dev", name(host)),
	} {
		if err := run(command...); err != nil {
			return err
		}
	}
	return nil
}

func name(host int) string { return "host" + strconv.Itoa(host) }

func namespace(name string) string { return runtimeDir + "/netns/" + name }

// Addr is the address of a host.
func (n *Network) Addr(host int) string { return fmt.Sprintf("192.0.2.%d", 10+host) }

// enter returns the command under which a program runs at a host; it replaces itself by the program.
func (n *Network) enter(host int) []string {
	return []string{"nsenter", "--net=" + namespace(name(host)), "--"}
}

// Cut drops what one host sends to another from now on, until it is undone. Nobody is told, as with a broken cable.
func (n *Network) Cut(from, to int) (undo func() error, err error) {
	return n.drop("from " + n.Addr(from) + " to " + n.Addr(to))
}

// Isolate drops all that the hosts send, and all that is sent to them, until it is undone.
func (n *Network) Isolate(hosts ...int) (undo func() error, err error) {
	var from, to []string
	for _, host := range hosts {
		from, to = append(from, "from "+n.Addr(host)), append(to, "to "+n.Addr(host))
	}
	return n.drop(append(from, to...)...)
}

// drop adds a rule for each selector. One program adds all: on a busy machine the start of another takes so long that nodes would notice the order.
func (n *Network) drop(selectors ...string) (undo func() error, err error) {
	var add, del []string
	for _, selector := range selectors {
		pref := n.rules.Add(1)
		add, del = append(add, fmt.Sprintf("rule add pref %d blackhole %s", pref, selector)), append(del, fmt.Sprintf("rule del pref %d", pref))
	}
	if err := route(add); err != nil {
		return nil, err
	}
	return func() error { return route(del) }, nil
}

// route runs commands of ip at the router.
func route(commands []string) error {
	cmd := exec.Command("ip", "-n", router, "-batch", "-")
	cmd.Stdin = strings.NewReader(strings.Join(commands, "\n") + "\n")
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%q: %w: %s", commands, err, out)
	}
	return nil
}

// Slow bounds what a host sends and what is sent to it to so many kilobits a second, until it is undone. Packets wait for up to half a second, and are
// dropped then.
func (n *Network) Slow(host, kilobits int) (undo func() error, err error) {
	qdisc := func(verb string, args ...string) error {
		return errors.Join(
			run(append([]string{"tc", "-n", name(host), "qdisc", verb, "dev", linkName, "root"}, args...)...),
			run(append([]string{"tc", "-n", router, "qdisc", verb, "dev", name(host), "root"}, args...)...))
	}
	if err := qdisc("replace", "tbf", "rate", strconv.Itoa(kilobits)+"kbit", "burst", "64kb", "latency", "500ms"); err != nil {
		return nil, err
	}
	return func() error { return qdisc("del") }, nil
}

// Reset resets all connections between a host and another one.
func (n *Network) Reset(host, other int) error {
	return run("nsenter", "--net="+namespace(name(host)), "ss", "-K", "dst", n.Addr(other))
}
