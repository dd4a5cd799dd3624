package properties

import (
	"crypto/tls"
	"slices"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/security/jaas"
)

// securityOf reads a file of client properties.
func securityOf(t *testing.T, content string, environ ...string) (*Security, error) {
	t.Helper()
	p := &Properties{}
	if err := p.Environment(environ); err != nil {
		return nil, err
	}
	if err := p.File("--command-config", file(t, content), nil); err != nil {
		return nil, err
	}
	return p.Security(noTerminal)
}

func TestErrorsDoNotQuoteSecrets(t *testing.T) {
	for _, secret := range []string{
		"sasl.jaas.config=" + jaas.Scram + ` required username="shop" password="peppermint";`,
		"sasl.password=peppermint", "sasl.password: peppermint", "ssl.key.password peppermint", "pass=peppermint", "basic.auth.user.info=shop:peppermint",
	} {
		for _, first := range []string{"security.protocol=SASL_PLAINTEXT", "sasl.mechanism=PLAIN", "tls.ca=/none", "sasl.username=shop"} {
			for _, joint := range []string{" ", `\n`, `\r\n`, ";", ",", "\t", ""} {
				content := first + joint + secret
				_, err := securityOf(t, content)
				if err == nil || strings.Contains(err.Error(), "peppermint") {
					t.Errorf("%q: %v", content, err)
				}
			}
		}
	}
	for _, option := range []string{
		"sasl.password:peppermint=", "sasl.oauthbearer.token.endpoint.url=htps://shop:peppermint@localhost", "tls.key=-----BEGIN PRIVATE KEY----- peppermint",
	} {
		p := &Properties{}
		err := p.Options("-X", []string{option})
		if err == nil {
			_, err = p.Security(noTerminal)
		}
		if err == nil || strings.Contains(err.Error(), "peppermint") {
			t.Errorf("%q: %v", option, err)
		}
	}
}

func TestCarriageReturnsEndLines(t *testing.T) {
	s, err := securityOf(t, "security.protocol=SASL_PLAINTEXT\rsasl.mechanism=SCRAM-SHA-512\rsasl.jaas.config="+jaas.Scram+" required \\\r username=\"shop\" password=\"tea\";\r")
	if err != nil || s.User != "shop" || s.Logins[0].Name() != "SCRAM-SHA-512" {
		t.Errorf("%+v, %v", s, err)
	}
}

// What Kafka's tools accept is accepted, and never enables more than TLS 1.2 and 1.3 with secure suites.
func TestFilesOfKafkaTools(t *testing.T) {
	const ssl, aes = "security.protocol=SSL\n", "TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384"
	for _, tt := range []struct {
		content   string
		low, high uint16
		suites    []uint16
	}{
		{"ssl.enabled.protocols=TLSv1.2,TLSv1.1,TLSv1", tls.VersionTLS12, tls.VersionTLS12, nil},
		{"ssl.cipher.suites=TLS_DHE_RSA_WITH_AES_256_GCM_SHA384,TLS_RSA_WITH_AES_128_CBC_SHA," + aes + "," + aes, tls.VersionTLS12, tls.VersionTLS12, []uint16{tls.TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384}},
		{"ssl.cipher.suites=TLS_AES_256_GCM_SHA384", tls.VersionTLS13, tls.VersionTLS13, nil},
		{"sasl.mechanism=GSSAPI", tls.VersionTLS12, tls.VersionTLS13, nil},
		{"sasl.mechanism=AWS_MSK_IAM\nsasl.jaas.config=unfinished", tls.VersionTLS12, tls.VersionTLS13, nil},
	} {
		s, err := securityOf(t, ssl+tt.content)
		if err != nil {
			t.Errorf("%s: %v", tt.content, err)
		} else if c := s.TLS; c.MinVersion != tt.low || c.MaxVersion != tt.high || !slices.Equal(c.CipherSuites, tt.suites) || len(s.Logins) > 0 {
			t.Errorf("%s: versions %x to %x, suites %x, %d mechanisms", tt.content, c.MinVersion, c.MaxVersion, c.CipherSuites, len(s.Logins))
		}
	}
	for _, content := range []string{
		"ssl.enabled.protocols=TLSv1.1", "ssl.enabled.protocols=TLSv1.2,TLS1.3", "ssl.enabled.protocols=,",
		"ssl.cipher.suites=TLS_RSA_WITH_AES_128_CBC_SHA", "ssl.cipher.suites=,",
	} {
		if _, err := securityOf(t, ssl+content); err == nil || !strings.Contains(err.Error(), content) {
			t.Errorf("%s: %v", content, err)
		}
	}
}

func TestEmptyVariableDisablesHostNameVerification(t *testing.T) {
	for entry, disabled := range map[string]bool{variable(hostVerification) + "=": true, variable(hostVerification) + "=https": false, variable("tls.ca") + "=": false} {
		s, err := securityOf(t, "security.protocol=SSL", entry)
		if err != nil {
			t.Fatal(err)
		}
		if chainOnly := s.TLS.InsecureSkipVerify && s.TLS.VerifyConnection != nil; chainOnly != disabled {
			t.Errorf("%s: disabled is %t", entry, chainOnly)
		}
	}
}
