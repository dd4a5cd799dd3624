// Package authority creates a certificate authority (CA), issues certificates for nodes and users, and reads the node
// id and the host name that a certificate stands for.
//
// The package has no state, reads no file and starts no goroutine.
package authority

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// Issued is a certificate with its private key.
type Issued struct {
	Certificate *x509.Certificate
	Key         crypto.Signer
}

// CertificatePEM returns the certificate in PEM.
func (i Issued) CertificatePEM() []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: i.Certificate.Raw})
}

// KeyPEM returns the private key in PEM.
func (i Issued) KeyPEM() ([]byte, error) {
	der, err := x509.MarshalPKCS8PrivateKey(i.Key)
	return pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), err
}

// New makes an authority: a certificate that has signed itself.
func New(template *x509.Certificate) (Issued, error) {
	template.IsCA, template.BasicConstraintsValid = true, true
	template.KeyUsage = x509.KeyUsageCertSign | x509.KeyUsageCRLSign
	return issue(template, nil)
}

// Issue signs a certificate for a new key. It ends no later than that of the authority.
func (i Issued) Issue(template *x509.Certificate) (Issued, error) {
	if template.NotAfter.After(i.Certificate.NotAfter) {
		template.NotAfter = i.Certificate.NotAfter
	}
	return issue(template, &i)
}

func issue(template *x509.Certificate, by *Issued) (Issued, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return Issued{}, err
	}
	if by == nil {
		by = &Issued{template, key}
	}
	der, err := x509.CreateCertificate(rand.Reader, template, by.Certificate, key.Public(), by.Key)
	if err != nil {
		return Issued{}, err
	}
	c, err := x509.ParseCertificate(der)
	return Issued{c, key}, err
}

// nodeName begins the alternative name that tells which node a certificate is for.
const nodeName = "chronik:node:"

// NodeURI returns the alternative name of a node's certificate.
func NodeURI(id int32) *url.URL {
	return &url.URL{Scheme: "urn", Opaque: nodeName + strconv.Itoa(int(id))}
}

// Node is the template of a node's certificate. Clients connect to the node by one of the hosts, and it connects to other nodes.
func Node(id int32, hosts []string, from, until time.Time) (*x509.Certificate, error) {
	t := &x509.Certificate{
		Subject: pkix.Name{CommonName: fmt.Sprintf("node-%d", id)}, NotBefore: from, NotAfter: until,
		URIs:     []*url.URL{NodeURI(id)},
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	for _, host := range hosts {
		ip, name, err := parseHost(host)
		switch {
		case err != nil:
			return nil, fmt.Errorf("%q %w", host, err)
		case ip != nil:
			t.IPAddresses = append(t.IPAddresses, ip)
		default:
			t.DNSNames = append(t.DNSNames, name)
		}
	}
	return t, nil
}

// hostName matches names in the DNS, those of Docker's services with an underscore, and *.example.org.
var hostName = regexp.MustCompile(`^(\*\.)?[a-z0-9_]([a-z0-9_-]*[a-z0-9_])?(\.[a-z0-9_]([a-z0-9_-]*[a-z0-9_])?)*$`)

// parseHost returns an address or a name as a certificate has it.
func parseHost(text string) (net.IP, string, error) {
	text = strings.TrimSpace(text)
	if ip := net.ParseIP(strings.TrimSuffix(strings.TrimPrefix(text, "["), "]")); ip != nil {
		if ip.IsUnspecified() {
			return nil, "", errors.New("is a wildcard address; list the addresses that clients connect to")
		}
		return ip, "", nil
	}
	if _, port, err := net.SplitHostPort(text); err == nil && port != "" {
		return nil, "", errors.New("includes a port; certificates are issued for hosts, so remove the port")
	}
	name := strings.ToLower(strings.TrimSuffix(text, "."))
	if !hostName.MatchString(name) || len(name) > 253 {
		return nil, "", errors.New("is not a host name or IP address")
	}
	return nil, name, nil
}

// NodeID returns the id of the node that a certificate is for; ok is false if it names none.
func NodeID(c *x509.Certificate) (id int32, ok bool) {
	for _, u := range c.URIs {
		if text, found := strings.CutPrefix(u.Opaque, nodeName); found && strings.EqualFold(u.Scheme, "urn") {
			n, err := strconv.ParseInt(text, 10, 32)
			return int32(n), err == nil
		}
	}
	return 0, false
}

// User is the template of a user's certificate.
func User(name string, from, until time.Time) *x509.Certificate {
	return &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, NotBefore: from, NotAfter: until,
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}
}

// SelfSigned reports whether a certificate has no other authority above it.
func SelfSigned(c *x509.Certificate) bool { return bytes.Equal(c.RawIssuer, c.RawSubject) }
