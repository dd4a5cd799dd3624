package certs

import (
	"cmp"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"time"
	"unicode"
)

// Settings are the properties ssl.* of one listener.
type Settings struct {
	KeyStore, KeyStorePassword string // ssl.keystore.location, ssl.keystore.password
	Chain, Key                 string // ssl.keystore.certificate.chain, ssl.keystore.key: PEM, in place of a key store
	KeyPassword                string // ssl.key.password

	TrustStore, TrustStorePassword string // ssl.truststore.location, ssl.truststore.password
	Trusted                        string // ssl.truststore.certificates: PEM, in place of a trust store

	ClientAuth   string   // ssl.client.auth: none, requested, required
	Protocols    []string // ssl.enabled.protocols
	CipherSuites []string // ssl.cipher.suites; none: those of Go
	Nodes        bool     // only other nodes connect to the port, each with its own certificate
	CheckHost    bool     // ssl.endpoint.identification.algorithm is https: the name of a server must be in its certificate

	NewNames        bool // ssl.allow.dn.changes: the subject may change while the node runs
	NewAlternatives bool // ssl.allow.san.changes: alternative names may go
}

// Read takes the settings from properties.
func Read(value func(property string) string) Settings {
	return Settings{
		KeyStore: value("ssl.keystore.location"), KeyStorePassword: value("ssl.keystore.password"),
		Chain: value("ssl.keystore.certificate.chain"), Key: value("ssl.keystore.key"), KeyPassword: value("ssl.key.password"),
		TrustStore: value("ssl.truststore.location"), TrustStorePassword: value("ssl.truststore.password"), Trusted: value("ssl.truststore.certificates"),
		ClientAuth: strings.ToLower(value("ssl.client.auth")), Protocols: list(value("ssl.enabled.protocols")), CipherSuites: list(value("ssl.cipher.suites")),
		CheckHost: value("ssl.endpoint.identification.algorithm") != "",
		NewNames:  strings.EqualFold(value("ssl.allow.dn.changes"), "true"), NewAlternatives: strings.EqualFold(value("ssl.allow.san.changes"), "true"),
	}
}

// list splits a list. Separators without items are returned as one item, which no check accepts: an empty list
// would mean the default.
func list(text string) []string {
	items := strings.FieldsFunc(text, func(r rune) bool { return r == ',' || unicode.IsSpace(r) })
	if text = strings.TrimSpace(text); len(items) == 0 && text != "" {
		return []string{text}
	}
	return items
}

// Error says what is wrong with a property, and how to mend it.
type Error struct {
	Property string
	Why      string
	Hint     string
}

func (e *Error) Error() string {
	text := e.Property + ": " + e.Why
	if e.Hint != "" {
		text += "; " + e.Hint
	}
	return text
}

// stores are the files that the settings name, as they were read.
type stores struct {
	keys, trusted []byte
	digest        [sha256.Size]byte // of both and of the settings
	joinedCAs     bool              // the trust store had several certificates in one line
}

// fetch reads the files. file reads one. With an error it still returns the trust store, if that could be read.
func (s *Settings) fetch(file func(name string) ([]byte, error)) (stores, error) {
	keys, err := keyStoreContent(s.KeyStore, file)
	joined := joinedBlocks.MatchString(s.Trusted)
	trusted, untrusted := content("ssl.truststore.location", s.TrustStore, func(name string) ([]byte, error) {
		store, err := file(name)
		joined = joinedBlocks.Match(store) // content separates the certificates
		return store, err
	})
	if err == nil {
		err = untrusted
	}
	if err != nil {
		return stores{trusted: trusted, joinedCAs: joined}, err
	}
	return stores{keys, trusted, sha256.Sum256(fmt.Appendf(nil, "%d %d %s%s%q", len(keys), len(trusted), keys, trusted, fmt.Sprint(*s))), joined}, nil
}

// state is what the settings and the stores make.
type state struct {
	digest  [sha256.Size]byte
	pairs   []tls.Certificate // keys with their certificates, each with its Leaf; at least one
	trusted []*x509.Certificate
	server  *tls.Config
	// joinedCAs means that the trust store has several certificates in one line.
	joinedCAs bool
}

// admitting returns the certificates by which clients are known: theirs come from them.
func (s *state) admitting() []*x509.Certificate {
	if s.server.ClientAuth == tls.NoClientCert {
		return nil
	}
	return s.trusted
}

// begins returns from when on all certificates are valid.
func (s *state) begins() time.Time {
	var last time.Time
	for _, pair := range s.pairs {
		if pair.Leaf.NotBefore.After(last) {
			last = pair.Leaf.NotBefore
		}
	}
	return last
}

func (s *Settings) state(from stores) (*state, error) {
	n := &state{digest: from.digest, joinedCAs: from.joinedCAs}
	var err error
	if n.pairs, err = s.pairs(from.keys); err != nil {
		return nil, err
	}
	if n.trusted, err = s.anchors(from.trusted); err != nil {
		return nil, err
	}
	n.server, err = s.configure(n)
	return n, err
}

// keyStoreContent reads a key store: a file, or a directory with the two PEM files of a Kubernetes TLS secret.
func keyStoreContent(name string, file func(string) ([]byte, error)) ([]byte, error) {
	const property = "ssl.keystore.location"
	store, err := content(property, name, file)
	if err == nil {
		return store, nil
	}
	chain, chainErr := content(property, filepath.Join(name, "tls.crt"), file)
	if chainErr != nil {
		return nil, err
	}
	key, err := content(property, filepath.Join(name, "tls.key"), file)
	if e, ok := errors.AsType[*Error](err); ok {
		e.Why = "tls.key " + e.Why
		return nil, e
	}
	return slices.Concat(key, []byte("\n"), chain), nil
}

// content reads the file that a property names, if it names one.
func content(property, name string, file func(string) ([]byte, error)) ([]byte, error) {
	if name == "" {
		return nil, nil
	}
	data, err := file(name)
	var p *fs.PathError
	if errors.As(err, &p) {
		err = p.Err
	}
	if err != nil {
		return nil, &Error{property, "cannot be read: " + err.Error(), "use a file that this process has permission to read"}
	}
	return asWritten(data), nil
}

// read reads the keys of this side, from a key store or the properties.
func (s *Settings) read(store []byte) ([]tls.Certificate, error) {
	if err := s.checkKeySource(); err != nil {
		return nil, err
	}
	if s.KeyStore != "" {
		return readKeys(store, s)
	}
	return readPEMKeys(inLines(s.Chain+"\n"+s.Key), "ssl.keystore.key", s.KeyPassword)
}

// checkKeySource requires either a key store, or a key with its certificate.
func (s *Settings) checkKeySource() error {
	switch {
	case s.KeyStore != "" && (s.Key != "" || s.Chain != ""):
		return &Error{"ssl.keystore.key", "ssl.keystore.location is also set", "remove one of them"}
	case s.KeyStore == "" && s.Key == "":
		return &Error{"ssl.keystore.location", "is missing: a TLS listener requires a private key and certificate", "set it to a PEM, PKCS12 or JKS file"}
	case s.KeyStore == "" && s.Chain == "":
		return &Error{"ssl.keystore.certificate.chain", "is required with ssl.keystore.key", "set it to the certificate and its intermediate certificates in PEM format"}
	}
	return nil
}

// pairs reads the keys of a server.
func (s *Settings) pairs(store []byte) ([]tls.Certificate, error) {
	pairs, err := s.read(store)
	if err != nil {
		return nil, err
	}
	for _, pair := range pairs {
		lacks := ""
		switch u := pair.Leaf.ExtKeyUsage; {
		case len(u) == 0 || slices.Contains(u, x509.ExtKeyUsageAny):
		case !slices.Contains(u, x509.ExtKeyUsageServerAuth):
			lacks = "serverAuth, so clients reject it"
		case s.Nodes && s.ClientAuth == "required" && !slices.Contains(u, x509.ExtKeyUsageClientAuth):
			lacks = "clientAuth, so other nodes reject connections from this node"
		}
		if lacks != "" {
			return nil, &Error{s.keyProperty(), "the extended key usage of the certificate lacks " + lacks, "reissue it with serverAuth and clientAuth"}
		}
	}
	return pairs, nil
}

func (s *Settings) keyProperty() string {
	if s.KeyStore != "" {
		return "ssl.keystore.location"
	}
	return "ssl.keystore.certificate.chain"
}

// anchors reads the certificates that are trusted.
func (s *Settings) anchors(store []byte) ([]*x509.Certificate, error) {
	property := "ssl.truststore.location"
	var certificates []*x509.Certificate
	var err error
	switch {
	case s.TrustStore != "" && s.Trusted != "":
		return nil, &Error{"ssl.truststore.certificates", "ssl.truststore.location is also set", "remove one of them"}
	case s.TrustStore != "":
		certificates, err = readTrusted(store, s)
	case s.Trusted != "":
		property = "ssl.truststore.certificates"
		certificates, err = pemCertificates(inLines(s.Trusted), property)
	case s.ClientAuth == "required" || s.ClientAuth == "requested":
		return nil, &Error{property, "is missing: ssl.client.auth=" + s.ClientAuth + " requires the CA that issues client and node certificates", "set it to a PEM, PKCS12 or JKS file"}
	default:
		return nil, nil
	}
	if err == nil && len(certificates) == 0 {
		err = &Error{property, "contains no trusted certificate", "import the CA certificate with keytool -importcert, or use a PEM file"}
	}
	return certificates, err
}

// protocols are the versions of TLS that can be enabled, by the names that Java has for them.
var protocols = map[string]uint16{"TLSv1.2": tls.VersionTLS12, "TLSv1.3": tls.VersionTLS13}

// obsolete are the versions that a list may name and that are never negotiated, as in current versions of Java.
var obsolete = []string{"TLSv1.1", "TLSv1", "SSLv3", "SSLv2Hello"}

// versions returns the lowest and the highest version that the settings allow.
func (s *Settings) versions() (low, high uint16, err error) {
	for _, name := range s.Protocols {
		v := protocols[name]
		if v == 0 && slices.Contains(obsolete, name) {
			continue
		}
		if v == 0 {
			return 0, 0, &Error{"ssl.enabled.protocols", fmt.Sprintf("unknown protocol %q", name), "use TLSv1.2, TLSv1.3 or both"}
		}
		if low == 0 || v < low {
			low = v
		}
		high = max(high, v)
	}
	if low == 0 && len(s.Protocols) > 0 {
		return 0, 0, &Error{"ssl.enabled.protocols", "lists no supported protocol", "use TLSv1.2, TLSv1.3 or both"}
	}
	if low == 0 {
		low, high = tls.VersionTLS12, tls.VersionTLS13
	}
	return low, high, nil
}

// Check finds the mistakes that show without reading a file. They are of type *Error.
func (s *Settings) Check() error {
	low, high, err := s.versions()
	if err == nil {
		_, err = s.suites(&low, &high)
	}
	return cmp.Or(err, s.checkKeySource())
}

// suites returns the cipher suites for TLS 1.2 that the settings name, and narrows the versions to those that have a suite. Those of TLS 1.3
// cannot be chosen singly.
func (s *Settings) suites(low, high *uint16) ([]uint16, error) {
	if len(s.CipherSuites) == 0 {
		return nil, nil
	}
	var ids []uint16
	latest := 0
	all := 0
	for _, known := range tls.CipherSuites() {
		named := slices.Contains(s.CipherSuites, known.Name)
		switch {
		case slices.Contains(known.SupportedVersions, tls.VersionTLS12) && named:
			ids = append(ids, known.ID)
		case !slices.Contains(known.SupportedVersions, tls.VersionTLS12):
			all++
			if named {
				latest++
			}
		}
	}
	switch {
	case len(ids)+latest != len(s.CipherSuites):
		return nil, &Error{"ssl.cipher.suites", "lists an unknown or insecure cipher suite", "choose from " + suiteNames()}
	case latest > 0 && latest < all && *high == tls.VersionTLS13:
		return nil, &Error{"ssl.cipher.suites", "lists only some of the TLS 1.3 cipher suites, which cannot be enabled individually", "list all of them or none"}
	case latest == 0:
		*high = tls.VersionTLS12
	case len(ids) == 0:
		*low = tls.VersionTLS13
	}
	if *low > *high {
		return nil, &Error{"ssl.cipher.suites", "lists no cipher suite for the versions in ssl.enabled.protocols", "choose from " + suiteNames()}
	}
	return ids, nil
}

func suiteNames() string {
	var names []string
	for _, known := range tls.CipherSuites() {
		names = append(names, known.Name)
	}
	return strings.Join(names, ", ")
}

// configure makes the configuration of a server.
func (s *Settings) configure(m *state) (*tls.Config, error) {
	low, high, err := s.versions()
	if err != nil {
		return nil, err
	}
	suites, err := s.suites(&low, &high)
	if err != nil {
		return nil, err
	}
	c := &tls.Config{Certificates: m.pairs, MinVersion: low, MaxVersion: high, CipherSuites: suites, DynamicRecordSizingDisabled: true}
	switch s.ClientAuth {
	case "required":
		c.ClientAuth = tls.RequireAndVerifyClientCert
	case "requested":
		c.ClientAuth = tls.VerifyClientCertIfGiven
	}
	if c.ClientAuth != tls.NoClientCert {
		c.ClientCAs = pool(m.trusted)
	}
	return c, nil
}

func pool(certificates []*x509.Certificate) *x509.CertPool {
	p := x509.NewCertPool()
	for _, c := range certificates {
		p.AddCert(c)
	}
	return p
}
