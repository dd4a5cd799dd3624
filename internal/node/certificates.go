package node

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/listener"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/problem"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/security/certs"
	"github.com/chronik-stream/chronik/internal/security/certs/authority"
)

// securedPort is a port with TLS: a listener for clients, or one that only nodes use.
type securedPort struct {
	config.Listener
	*certs.Keeper
}

// secure reads the key and the certificate of a port with TLS, and keeps them up to date.
func (n *Node) secure(l config.Listener) (*certs.Keeper, error) {
	keeper, err := certs.New(certs.Options{
		Listener: l.Name, Settings: func() certs.Settings { return tlsSettings(n.live.Config(), &l) },
		ReadFile: n.readStore, Clock: n.env.Clock, Logger: n.log,
	})
	if err != nil {
		return nil, blamed(n.cfg, &l, err)
	}
	n.net.secured = append(n.net.secured, securedPort{l, keeper})
	return keeper, nil
}

func (n *Node) readStore(name string) ([]byte, error) {
	return vfs.ReadNamed(n.env.FS, name, certs.MaxStore)
}

// loadCertificates reads the keys and certificates of the ports with TLS.
func (n *Node) loadCertificates() error {
	if err := n.secureRaft(); err != nil {
		return err
	}
	if err := n.secureAdmin(); err != nil {
		return err
	}
	for _, p := range n.net.ports {
		if err := n.secureEndpoint(p.Listener, p.endpoint); err != nil {
			return err
		}
	}
	if len(n.net.secured) > 0 {
		n.env.Registry.MustRegister(newCertificateMetrics(n.net.secured))
	}
	return nil
}

// secureAdmin gives the admin port TLS if its protocol is SSL.
func (n *Node) secureAdmin() error {
	protocol := n.cfg.PortProtocol(config.AdminListener)
	if !protocol.TLS() {
		return nil
	}
	keeper, err := n.secure(config.Listener{Name: config.AdminListener, Protocol: protocol})
	if err != nil {
		return err
	}
	n.net.adminTLS = keeper.Server
	return nil
}

// secureEndpoint gives the endpoint of a client listener TLS if the listener's protocol has it.
func (n *Node) secureEndpoint(l config.Listener, endpoint *listener.Endpoint) error {
	if !l.Protocol.TLS() {
		return nil
	}
	keeper, err := n.secure(l)
	if err != nil {
		return err
	}
	endpoint.TLS = keeper.Server
	if l.Protocol.SASL() {
		return nil // SASL identifies the user
	}
	rules, err := mappingRules(n.cfg, &l)
	if err != nil {
		return err
	}
	onlyOwn := n.cfg.OnlyOwnCertificate && l.Name == config.LocalListener
	endpoint.User = func(s *tls.ConnectionState) (string, error) {
		if onlyOwn && !presentsOneOf(s, keeper.Server().Certificates) {
			return "", errNotOwn
		}
		return userOf(rules, s)
	}
	return nil
}

var errNotOwn = errors.New("the listener accepts only the node's own certificate (local.listener.only.own.certificate); use that, or connect to a broker")

// presentsOneOf reports whether a client has authenticated with one of the certificates.
func presentsOneOf(s *tls.ConnectionState, pairs []tls.Certificate) bool {
	return len(s.PeerCertificates) > 0 && slices.ContainsFunc(pairs, func(pair tls.Certificate) bool { return pair.Leaf.Equal(s.PeerCertificates[0]) })
}

// CheckTLS returns the mistakes in the settings of ports with TLS that show without key and trust stores, which may be on another machine.
func CheckTLS(c *config.Config) (mistakes config.Errors) {
	ports := slices.Concat(c.Listeners(), c.RegistryListeners())
	if c.RaftListenAddr() != "" {
		ports = append(ports, config.Listener{Name: config.RaftListener, Protocol: c.PortProtocol(config.RaftListener)})
	}
	ports = append(ports, config.Listener{Name: config.AdminListener, Protocol: c.PortProtocol(config.AdminListener)})
	add := func(err error) { // a property for all listeners is wrong once
		if err != nil && !slices.ContainsFunc(mistakes, func(e error) bool { return e.Error() == err.Error() }) {
			mistakes = append(mistakes, err)
		}
	}
	for _, l := range ports {
		if !l.Protocol.TLS() {
			continue
		}
		settings := tlsSettings(c, &l)
		add(blamed(c, &l, settings.Check()))
		if !l.Protocol.SASL() && l.Name != config.RaftListener { // where certificates name users
			_, err := mappingRules(c, &l)
			add(err)
		}
	}
	return mistakes
}

// mappingRules returns the rules that name the users of a listener by their certificates.
func mappingRules(c *config.Config, l *config.Listener) (certs.Rules, error) {
	const property = "ssl.principal.mapping.rules"
	rules, err := certs.ParseRules(c.ForListener(l.Name, property).Text)
	if err != nil {
		return rules, blamed(c, l, &certs.Error{Property: property, Why: err.Error()})
	}
	return rules, nil
}

// tlsSettings returns the properties of a listener. With SASL_SSL, that of all listeners says nothing about certificates of clients, as in Kafka.
func tlsSettings(c *config.Config, l *config.Listener) certs.Settings {
	s := certs.Read(func(property string) string { return c.ForListener(l.Name, property).Text })
	if l.Protocol.SASL() && c.ForListener(l.Name, "ssl.client.auth").Property.Name == "ssl.client.auth" {
		s.ClientAuth = "none"
	}
	switch {
	case l.Name == config.RaftListener:
		s.Nodes, s.ClientAuth = true, "required"
	case l.Name == config.AdminListener && s.ClientAuth == "required": // what asks whether a node is well has none
		s.ClientAuth = "requested"
	}
	return s
}

// blamed adds to an error of package certs where its property was set.
func blamed(c *config.Config, l *config.Listener, err error) error {
	var e *certs.Error
	if !errors.As(err, &e) {
		return err
	}
	v := c.ForListener(l.Name, e.Property)
	mistake := &config.Error{Name: e.Property, Why: e.Why, Hint: e.Hint}
	if v.Origin.Kind != config.FromDefault {
		mistake.Name, mistake.Place = v.Property.Name, v.Origin.Place
		if !v.Property.Sensitive() {
			mistake.Value = v.Text
		}
	} else {
		mistake.Why += " (listener " + l.Name + ")"
	}
	return mistake
}

// errNameless: a client whose name is empty would pass for one that has shown no certificate.
var errNameless = errors.New("the subject is empty, or ssl.principal.mapping.rules maps it to an empty name")

// userOf names the user of a client's certificate, "" if it has shown none.
func userOf(rules certs.Rules, s *tls.ConnectionState) (string, error) {
	if len(s.PeerCertificates) == 0 {
		return "", nil
	}
	subject, err := certs.Subject(s.PeerCertificates[0])
	if err != nil {
		return "", err
	}
	name, err := rules.Name(subject)
	if err == nil && name == "" {
		err = errNameless
	}
	return name, err
}

// wrongHost returns why a client that knows a node by this host refuses one of its certificates; nil if none is refused.
func wrongHost(c *tls.Config, host string) error {
	for _, pair := range c.Certificates {
		if err := authority.WithCommonName(pair.Leaf).VerifyHostname(host); err != nil {
			return err
		}
	}
	return nil
}

func (n *Node) keepers() (list []*certs.Keeper) {
	for _, p := range n.net.secured {
		list = append(list, p.Keeper)
	}
	return list
}

// certificateProblems reports a failed reload only as a warning, because some changes of a key store require a restart.
func (n *Node) certificateProblems() []problem.Problem {
	problems := n.raftPortProblems()
	for _, p := range n.net.secured {
		if p.Broken() {
			problems = append(problems, problem.Problem{Kind: problem.Links, Warning: true, Message: fmt.Sprintf(
				"node %d cannot reload the key store or trust store of listener %s, and keeps its previous keys; "+
					"read the cause in its log before you restart any node", n.cfg.NodeID, p.Name)})
		}
	}
	return problems
}

// liveConfigs is the live configuration as requests change it. It refuses keys and certificates that a listener could not use.
type liveConfigs struct {
	*config.Live
	n *Node
}

// CheckBroker implements broker.Configs.
func (c liveConfigs) CheckBroker(d config.Dynamic) error {
	if err := c.Live.CheckBroker(d); err != nil {
		return err
	}
	next, err := c.With(d)
	if err != nil {
		return err
	}
	if err := c.n.checkKerberosChange(c.Config(), next); err != nil {
		return err
	}
	if err := c.n.dirs.CheckCordon(next.CordonedLogDirs); err != nil {
		return err
	}
	if err := c.n.dirs.CheckCordonEntries(d.Broker[metadata.CordonedLogDirs]); err != nil {
		return err
	}
	if err := checkLockout(c.Config(), next, c.n.cluster.Image()); err != nil {
		return err
	}
	return c.n.checkTLSChange(c.Config(), next)
}

// checkTLSChange returns an error if a listener cannot use the TLS settings of next that differ from the current ones.
func (n *Node) checkTLSChange(current, next *config.Config) error {
	for _, p := range n.net.secured {
		s := tlsSettings(next, &p.Listener)
		if fmt.Sprint(s) == fmt.Sprint(tlsSettings(current, &p.Listener)) {
			continue
		}
		if err := p.Fits(s); err != nil {
			return fmt.Errorf("listener %s cannot use the new configuration: %w", p.Name, err)
		}
	}
	return nil
}

// dialBroker connects to a listener of another broker.
func (n *Node) dialBroker(ctx context.Context, at *metadata.Listener) (net.Conn, error) {
	p := config.Protocol(at.SecurityProtocol)
	if p.SASL() {
		return nil, errors.New("this node cannot authenticate to other brokers with SASL")
	}
	own := slices.DeleteFunc(slices.Clone(n.net.secured), func(p securedPort) bool {
		return !slices.ContainsFunc(n.net.ports, func(c *clientPort) bool { return c.Name == p.Name })
	})
	i := max(0, slices.IndexFunc(own, func(p securedPort) bool { return p.Name == at.Name }))
	if p.TLS() && len(own) == 0 {
		return nil, fmt.Errorf("listener %s of that broker uses TLS, but this node has no TLS listener", at.Name)
	}
	conn, err := n.env.Network.DialContext(ctx, "tcp", net.JoinHostPort(at.Host, fmt.Sprint(at.Port)))
	if err != nil || !p.TLS() {
		return conn, err
	}
	secure := tls.Client(conn, own[i].Client(at.Host))
	if err := secure.HandshakeContext(ctx); err != nil {
		conn.Close()
		return nil, err
	}
	return secure, nil
}

// certificateMetrics tell when certificates end, and whether new ones could not be used.
type certificateMetrics struct {
	ports                     []securedPort
	expires, trusted, refused *prometheus.Desc
}

func newCertificateMetrics(ports []securedPort) *certificateMetrics {
	return &certificateMetrics{
		ports,
		prometheus.NewDesc("chronik_tls_certificate_expiry_timestamp_seconds", "Earliest expiry time of the listener's certificate and "+
			"its intermediate certificates, in seconds since the Unix epoch.", []string{"listener"}, nil),
		prometheus.NewDesc("chronik_tls_trusted_expiry_timestamp_seconds", "Earliest expiry time of the certificates in the listener's trust "+
			"store, in seconds since the Unix epoch.", []string{"listener"}, nil),
		prometheus.NewDesc("chronik_tls_renewal_failed", "1 while the listener's configured keys or certificates are unusable and it "+
			"continues with the previous ones.", []string{"listener"}, nil),
	}
}

// Describe implements prometheus.Collector.
func (m *certificateMetrics) Describe(c chan<- *prometheus.Desc) {
	c <- m.expires
	c <- m.trusted
	c <- m.refused
}

// Collect implements prometheus.Collector.
func (m *certificateMetrics) Collect(c chan<- prometheus.Metric) {
	for _, p := range m.ports {
		failed := 0.0
		if p.Broken() {
			failed = 1
		}
		c <- prometheus.MustNewConstMetric(m.expires, prometheus.GaugeValue, float64(p.Expires().Unix()), p.Name)
		if ends := p.TrustExpires(); !ends.IsZero() {
			c <- prometheus.MustNewConstMetric(m.trusted, prometheus.GaugeValue, float64(ends.Unix()), p.Name)
		}
		c <- prometheus.MustNewConstMetric(m.refused, prometheus.GaugeValue, failed, p.Name)
	}
}
