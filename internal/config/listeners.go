package config

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Protocol is the security protocol of a listener, numbered as in the registration of a broker.
type Protocol int16

// The protocols.
const (
	Plaintext Protocol = iota
	SSL
	SASLPlaintext
	SASLSSL
)

// protocols are Kafka's names of the protocols.
var protocols = []string{"PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"}

// String returns Kafka's name.
func (p Protocol) String() string { return protocols[p] }

// TLS reports whether connections are encrypted.
func (p Protocol) TLS() bool { return p == SSL || p == SASLSSL }

// SASL reports whether clients log in.
func (p Protocol) SASL() bool { return p == SASLPlaintext || p == SASLSSL }

// Listener is one listener for clients.
type Listener struct {
	Name     string // in upper case
	Protocol Protocol
	Host     string // the address that it is bound to; "" is every one
	Port     int32  // 0 takes a free one

	told    Endpoint // what clients are told, as far as it is set; Why says where
	private bool     // advertised.listeners leaves it out
}

// Addr returns the address that the listener is bound to, for net.Listen.
func (l *Listener) Addr() string {
	return net.JoinHostPort(strings.TrimPrefix(l.Host, "*"), strconv.Itoa(int(l.Port)))
}

// Listeners returns the listeners for clients in their order; there is at least one.
func (c *Config) Listeners() []Listener { return slices.Clone(c.listeners) }

// InterBroker returns the listener by which other nodes reach this one.
func (c *Config) InterBroker() Listener { return c.listeners[c.interBroker] }

// NamesListeners reports whether the listeners come from the property listeners, and not from kafka.port and bind.addr.
func (c *Config) NamesListeners() bool { return len(c.ListenerList) > 0 }

// controllerListener is what configurations for Kafka call the listener of controllers.
const controllerListener = "CONTROLLER"

// onePort are the properties that make one plaintext listener.
var onePort = []string{"kafka.port", "bind.addr", "advertised.addr"}

// completeListeners makes the listeners of the properties that describe them.
func (c *Config) completeListeners() *Error {
	c.listeners, c.interBroker = nil, 0
	if _, given := c.found["listeners"]; given && !c.NamesListeners() { // the default would be a plaintext listener
		return isEmpty("listeners")
	}
	if e := c.checkOneWay(); e != nil {
		return e
	}
	if e := c.checkProtocolMap(); e != nil {
		return e
	}
	if e := c.checkOwnPorts(); e != nil {
		return e
	}
	if !c.NamesListeners() {
		c.listeners = []Listener{{Name: protocols[Plaintext], Host: c.BindAddr, Port: c.KafkaPort}}
		if p, _ := c.protocolOf(protocols[Plaintext]); p != Plaintext {
			return &Error{Name: "listener.security.protocol.map", Value: c.ProtocolMap, Why: "the listener defined by kafka.port is always plaintext", Hint: "define the listeners with the listeners property"}
		}
	}
	for _, item := range c.ListenerList {
		a, err := parseListener(item)
		if err != nil {
			return &Error{Name: "listeners", Value: item, Why: err.Error()}
		}
		if a.name == controllerListener {
			return &Error{
				Name: "listeners", Value: item, Why: "this is Kafka's controller listener, but here it would serve clients",
				Hint: "remove it, and use raft.addr for traffic between nodes",
			}
		}
		l := Listener{Name: a.name, Host: a.host, Port: a.port}
		known := false
		if l.Protocol, known = c.protocolOf(l.Name); !known {
			return &Error{
				Name: "listeners", Value: item, Why: "listener " + l.Name + " has no security protocol",
				Hint: "add " + l.Name + ":PLAINTEXT, or another protocol, to listener.security.protocol.map",
			}
		}
		if e := c.addListener(l); e != nil {
			return e
		}
	}
	if e := c.advertise(); e != nil {
		return e
	}
	if e := c.checkListenerNames(); e != nil {
		return e
	}
	if e := c.checkLogins(); e != nil {
		return e
	}
	return c.chooseInterBroker()
}

// checkOneWay refuses listeners beside the properties that make one.
func (c *Config) checkOneWay() *Error {
	for _, many := range []string{"listeners", "advertised.listeners"} {
		by, ok := c.found[many]
		if !ok {
			continue
		}
		for _, name := range onePort {
			if r, both := c.found[name]; both {
				return &Error{
					Name: name, Value: r.Text, Why: fmt.Sprintf("defines a single plaintext listener and conflicts with %s (%s)", many, by.Origin),
					Hint: "remove this property, or remove listeners and advertised.listeners",
				}
			}
		}
	}
	return nil
}

// addListener adds a listener whose name and port no other has. Two may have the same port if one is bound to an IPv4 address and the other
// to an IPv6 address.
func (c *Config) addListener(l Listener) *Error {
	for _, o := range c.listeners {
		if o.Name == l.Name {
			return &Error{Name: "listeners", Why: "lists " + l.Name + " twice", Hint: "give each listener a unique name, and map its protocol in listener.security.protocol.map"}
		}
		a, b := net.ParseIP(o.Host), net.ParseIP(l.Host)
		families := a != nil && b != nil && (a.To4() == nil) != (b.To4() == nil)
		if o.Port == l.Port && l.Port != 0 && !families {
			return &Error{Name: "listeners", Why: fmt.Sprintf("%s and %s have the same port %d", o.Name, l.Name, l.Port), Hint: "use a separate port for each"}
		}
	}
	c.listeners = append(c.listeners, l)
	return nil
}

// protocolOf returns the security protocol of a listener's name. The name of a protocol stands for itself.
func (c *Config) protocolOf(name string) (Protocol, bool) { return ProtocolOf(c.ProtocolMap, name) }

// ProtocolOf returns the security protocol of a listener, given the value of listener.security.protocol.map.
func ProtocolOf(protocolMap, name string) (Protocol, bool) {
	for _, item := range splitList(protocolMap) {
		if listener, protocol, err := ParseMapping(item); err == nil && listener == name {
			return protocol, true
		}
	}
	i := slices.Index(protocols, name)
	return Protocol(max(i, 0)), i >= 0
}

// checkProtocolMap refuses a name that the map has twice, and protection for a listener that does not exist: Kafka ignores both. Without the property
// listeners, the map is for other ports alone.
func (c *Config) checkProtocolMap() *Error {
	seen := map[string]Protocol{}
	for _, item := range splitList(c.ProtocolMap) {
		name, protocol, _ := ParseMapping(item)
		if other, twice := seen[name]; twice && other != protocol {
			return &Error{Name: "listener.security.protocol.map", Why: fmt.Sprintf("maps %s to two protocols, %s and %s", name, other, protocol), Hint: "remove one"}
		}
		seen[name] = protocol
		if c.NamesListeners() && protocol != Plaintext && name != protocol.String() && !slices.Contains(ownPorts, name) && !slices.ContainsFunc(c.ListenerList, func(item string) bool {
			a, _ := parseListener(item)
			return a.name == name
		}) {
			return &Error{Name: "listener.security.protocol.map", Value: item, Why: "unknown listener " + name, Hint: "add it to listeners, or remove this entry"}
		}
	}
	return nil
}

// advertise notes which address the clients of each listener are told, as far as it is set.
func (c *Config) advertise() *Error {
	if c.AdvertisedAddr != "" {
		v, _ := c.Lookup("advertised.addr")
		host, port, _ := advertised(c.AdvertisedAddr)
		c.listeners[0].told = Endpoint{host, port, "set by " + v.Origin.String()}
		return nil
	}
	if len(c.AdvertisedList) == 0 {
		c.tellLoopbackApart()
		return nil
	}
	v, _ := c.Lookup("advertised.listeners")
	for i := range c.listeners {
		c.listeners[i].private = true
	}
	for _, item := range c.AdvertisedList {
		a, _ := parseListener(item)
		i := slices.IndexFunc(c.listeners, func(l Listener) bool { return l.Name == a.name })
		switch {
		case i < 0:
			return &Error{Name: "advertised.listeners", Value: item, Why: "unknown listener " + a.name, Hint: c.listenerHint()}
		case !c.listeners[i].private:
			return &Error{Name: "advertised.listeners", Value: item, Why: "lists " + a.name + " twice", Hint: "give each listener one address"}
		}
		c.listeners[i].private, c.listeners[i].told = false, Endpoint{a.host, a.port, "set by " + v.Origin.String()}
	}
	c.tellLoopbackApart()
	return nil
}

// tellLoopbackApart has clients told the loopback address of a listener, and not localhost, if another one has the same port there at another address.
func (c *Config) tellLoopbackApart() {
	for i, l := range c.listeners {
		if l.told.Host == "" && IsLoopback(l.Host) && l.Port != 0 && slices.ContainsFunc(c.listeners, func(o Listener) bool { return o.Name != l.Name && o.Port == l.Port && IsLoopback(o.Host) }) {
			c.listeners[i].told = Endpoint{l.Host, l.told.Port, "the listener's bind address; another listener uses the same port on a different loopback address"}
		}
	}
}

func (c *Config) listenerHint() string {
	var names []string
	for _, l := range c.listeners {
		names = append(names, l.Name)
	}
	return "add it to listeners, or use an existing listener: " + strings.Join(names, ", ")
}

// checkListenerNames refuses settings for a listener that does not exist.
func (c *Config) checkListenerNames() *Error {
	for _, v := range c.values {
		if name := v.Property.listener; name != "" && !c.hasListener(name) {
			return &Error{Name: v.Property.Name, Value: v.Property.shown(v.Text), Why: "unknown listener " + name, Hint: c.listenerHint()}
		}
	}
	return nil
}

func (c *Config) hasListener(name string) bool {
	return slices.Contains(ownPorts, name) || name == RegistryListener || slices.ContainsFunc(c.listeners, func(l Listener) bool { return l.Name == name })
}

// chooseInterBroker finds the listener that other nodes use: the one that inter.broker.listener.name names, or that has the name of
// security.inter.broker.protocol. Without either it is PLAINTEXT, or else the first whose address is told.
func (c *Config) chooseInterBroker() *Error {
	property, name := "inter.broker.listener.name", strings.ToUpper(c.InterBrokerListener)
	if !c.NamesListeners() {
		name = "" // it has no effect on the one listener that there is
	}
	if c.Given("security.inter.broker.protocol") && c.NamesListeners() {
		if name != "" {
			return &Error{Name: property, Value: name, Why: "security.inter.broker.protocol is also set", Hint: "remove one of them"}
		}
		property, name = "security.inter.broker.protocol", c.InterBrokerProtocol
	}
	i := slices.IndexFunc(c.listeners, func(l Listener) bool { return l.Name == name && !l.private })
	if i < 0 && name != "" {
		return &Error{Name: property, Value: name, Why: "no advertised listener is named " + name, Hint: c.listenerHint()}
	}
	if i < 0 {
		i = slices.IndexFunc(c.listeners, func(l Listener) bool { return l.Name == protocols[Plaintext] && !l.private })
	}
	if i < 0 {
		i = slices.IndexFunc(c.listeners, func(l Listener) bool { return !l.private })
	}
	c.interBroker = max(i, 0)
	return nil
}

// saysInterBroker reports whether a property names the listener InterBroker.
func (c *Config) saysInterBroker() bool {
	return c.NamesListeners() && (c.InterBrokerListener != "" || c.Given("security.inter.broker.protocol"))
}

// OwnListener returns the name of the listener that is for brokers and operators, as Kafka knows it: InterBroker's, if there are others and it was not
// taken for lack of a better one. Else it is "".
func (c *Config) OwnListener() string {
	name := c.InterBroker().Name
	if len(c.listeners) == 1 || !c.saysInterBroker() && name != protocols[Plaintext] {
		return ""
	}
	return name
}

// Endpoint is where others reach this node, and why it is that.
type Endpoint struct {
	Host string
	Port int32
	Why  string // for the log: "given by --advertised-addr", "the machine's host name"
}

// Addr returns host:port.
func (e Endpoint) Addr() string { return net.JoinHostPort(e.Host, strconv.Itoa(int(e.Port))) }

// Advertised returns the address that the clients of a listener are told; ok is false if they are told none. Other nodes use the host of
// RaftHost's, with the port of Raft. port is the port that was bound; it differs from the listener's if that is 0.
func (l *Listener) Advertised(ctx context.Context, m Machine, port int32) (e Endpoint, ok bool) {
	if l.private {
		return Endpoint{}, false
	}
	if l.told.Host != "" {
		return Endpoint{l.told.Host, cmp.Or(l.told.Port, port), l.told.Why}, true
	}
	bound := l.Host
	if l.told.Port != 0 && !IsLoopback(bound) {
		bound = "" // an item without a host stands for the machine's name, as in Kafka; that does not lead to loopback
	}
	host, why := m.reachedBy(ctx, bound)
	return Endpoint{host, cmp.Or(l.told.Port, port), why}, true
}

// namedAddr is an item of listeners and advertised.listeners.
type namedAddr struct {
	name string // in upper case
	host string
	port int32
}

// String returns NAME://host:port.
func (a namedAddr) String() string {
	return a.name + "://" + net.JoinHostPort(a.host, strconv.Itoa(int(a.port)))
}

// listenerName is what the name of a listener may be. A dot would make listener.name.<name>.* ambiguous.
var listenerName = regexp.MustCompile(`^[A-Za-z0-9_-]+$`)

// parseListener reads NAME://host:port. The host may be empty.
func parseListener(item string) (namedAddr, error) {
	name, addr, ok := strings.Cut(strings.TrimSpace(item), "://")
	if !ok || !listenerName.MatchString(name) {
		return namedAddr{}, fmt.Errorf("invalid listener %q; use NAME://host:port, as in PLAINTEXT://:9092", item)
	}
	host, port, err := splitAddr(addr)
	if err != nil {
		return namedAddr{}, fmt.Errorf("invalid listener %q: %v", item, err)
	}
	return namedAddr{strings.ToUpper(name), host, port}, nil
}

// ParseListener returns the name, host and port of an item of listeners or advertised.listeners.
func ParseListener(item string) (Listener, error) {
	a, err := parseListener(item)
	return Listener{Name: a.name, Host: a.host, Port: a.port}, err
}

func checkListener(item string) error {
	_, err := parseListener(item)
	return err
}

// checkAdvertisedListener refuses an address to which no client can connect. The host may be left to the node.
func checkAdvertisedListener(item string) error {
	a, err := parseListener(item)
	switch {
	case err != nil:
		return err
	case a.host != "" && IsWildcard(a.host):
		return fmt.Errorf("%q: clients cannot connect to %s; use a host name or IP address that they can reach", item, a.host)
	case a.port == 0:
		return fmt.Errorf("%q: clients cannot connect to port 0; use the port at which they reach this node", item)
	}
	return nil
}

// ParseMapping reads an item of listener.security.protocol.map, NAME:PROTOCOL.
func ParseMapping(item string) (name string, p Protocol, err error) {
	name, protocol, ok := strings.Cut(item, ":")
	name, protocol = strings.ToUpper(strings.TrimSpace(name)), strings.ToUpper(strings.TrimSpace(protocol))
	i := slices.Index(protocols, protocol)
	switch {
	case !ok || !listenerName.MatchString(name):
		return "", 0, fmt.Errorf("invalid mapping %q; use NAME:PROTOCOL, as in INTERNAL:PLAINTEXT", item)
	case i < 0:
		return "", 0, fmt.Errorf("unknown security protocol %q; use one of %s", protocol, strings.Join(protocols, ", "))
	}
	return name, Protocol(i), nil
}

func checkMappings(text string) error {
	for _, item := range splitList(text) {
		if _, _, err := ParseMapping(item); err != nil {
			return err
		}
	}
	return nil
}

// plainPasswords names users who log in with PLAIN at this node alone.
const plainPasswords = "plain.sasl.jaas.config"

// adminWantsLogins reports whether the admin port is for users: with an authorizer, where other machines reach it.
func (c *Config) adminWantsLogins() bool {
	host, _, _ := net.SplitHostPort(c.AdminAddr)
	return c.Authorizer != "" && !IsLoopback(host)
}

// unused reports whether a property that has an effect has none on this node.
func (c *Config) unused(p *Property) bool {
	if c.usedByRegistry(p) || c.usedByRelay(p) {
		return false
	}
	if p.listener == RegistryListener && len(c.RegistryListenerList) > 0 {
		return true
	}
	if isOfTiering(p.Name) {
		return c.Tiering.Options.URL == "" && (c.Restore.Source.URL == "" || !strings.HasPrefix(p.Name, storePrefix))
	}
	if strings.HasPrefix(p.Name, restorePrefix) && !strings.HasPrefix(p.Name, restorePrefix+"retention.") { // the pause also follows a topic restore
		return c.Restore.Source.URL == ""
	}
	if isOfKerberos(p) {
		return !c.usedByKerberos(p)
	}
	if strings.HasPrefix(p.Name, "telemetry.") {
		return c.TelemetryURL == ""
	}
	if bare := p.bareName(); bare == "sasl.jaas.config" && (p.Name == bare || p.Name == listenerPrefix+strings.ToLower(p.listener)+"."+bare) {
		return true // as in Kafka, it counts with a mechanism before it
	}
	if strings.HasSuffix(p.Name, plainPasswords) {
		if (p.listener == "" || p.listener == AdminListener) && c.adminWantsLogins() {
			return false
		}
		return !slices.ContainsFunc(c.listeners, func(l Listener) bool {
			return l.Protocol.SASL() && (p.listener == "" || p.listener == l.Name) && slices.Contains(Items(c.ForListener(l.Name, "sasl.enabled.mechanisms").Text), "PLAIN")
		})
	}
	if p.Name == "connection.failed.authentication.delay.ms" && c.adminWantsLogins() {
		return false
	}
	if isOfLogins(p.bareName()) {
		return !slices.ContainsFunc(c.listeners, func(l Listener) bool { return l.Protocol.SASL() && (p.listener == "" || p.listener == l.Name) })
	}
	if p.Name == "ssl.client.auth" { // with SASL_SSL only that of the listener counts, and nodes always show each other their certificates
		return !c.PortProtocol(AdminListener).TLS() && !slices.ContainsFunc(c.listeners, func(l Listener) bool { return l.Protocol.TLS() && !l.Protocol.SASL() })
	}
	if strings.HasPrefix(p.bareName(), "ssl.") {
		return !slices.ContainsFunc(ownPorts, func(name string) bool { return c.PortProtocol(name).TLS() && (p.listener == "" || p.listener == name) }) && !slices.ContainsFunc(c.listeners, func(l Listener) bool { return l.Protocol.TLS() && (p.listener == "" || p.listener == l.Name) })
	}
	if p.Name == "raft.ssl.optional" || p.Name == "raft.new.nodes" {
		return !c.PortProtocol(RaftListener).TLS()
	}
	switch p.Name {
	case "inter.broker.listener.name", "security.inter.broker.protocol":
		return !c.NamesListeners()
	case "listener.security.protocol.map":
		return !c.NamesListeners() && !slices.ContainsFunc(ownPorts, func(name string) bool { return c.PortProtocol(name).TLS() })
	case "super.users", "allow.everyone.if.no.acl.found":
		return c.Authorizer == ""
	}
	return false
}
