package command

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/chronik-stream/chronik/internal/client/properties"
	"github.com/chronik-stream/chronik/internal/client/subjects"
)

const defaultRegistry = "http://localhost:8081"

// RegistryAddress is a flag that names a schema registry.
type RegistryAddress struct {
	Flag  string
	Value string // URLs or @FILE; "" selects schema.registry.url, or else the default
}

// Add adds --schema-registry to a command that cannot work without a registry.
func (a *RegistryAddress) Add(cmd *cobra.Command) {
	a.Flag = "--schema-registry"
	TextVar(cmd.Flags(), &a.Value, "schema-registry", "", "url",
		"schema registry, or several of its nodes separated by commas; @FILE reads the URL from a file (schema.registry.url; default "+defaultRegistry+")")
}

// NewRegistryClient gives a command, and those below it, the flags of a client that contacts only schema registries.
func NewRegistryClient(g *Globals, cmd *cobra.Command) *Client {
	c := NewAdminClient(g, cmd)
	FormatVar(cmd.PersistentFlags(), &c.Format)
	cmd.PersistentFlags().DurationVar(&c.Timeout, "timeout", time.Minute, "how long to wait for each response")
	return c
}

// Registry returns a client with the TLS settings and registry credentials of the command. It does not contact the registry.
func (c *Client) Registry(cmd *cobra.Command, address RegistryAddress) (*subjects.Client, error) {
	c.cmd = cmd
	p, err := c.properties()
	if err != nil {
		return nil, err
	}
	return c.RegistryWith(cmd, address, p)
}

// RegistryWith is Registry for other properties than those of the command.
func (c *Client) RegistryWith(cmd *cobra.Command, address RegistryAddress, p *properties.Properties) (*subjects.Client, error) {
	c.cmd = cmd
	return c.registry(address, p, func() (subjects.Access, error) {
		found, err := p.RegistryCredentials(c.askLogin)
		return subjects.Access{User: found.User, Password: found.Password, Token: found.Token}, err
	})
}

// RegistryInheritsSASL reports whether each user of the connector presents their Kafka credentials to the registry.
func (c *Connector) RegistryInheritsSASL() bool { return c.settings.RegistryInheritsSASL() }

// RegistryOf returns a registry client for another user, with the configured TLS settings.
func (c *Connector) RegistryOf(address RegistryAddress, user, password string) (*subjects.Client, error) {
	return c.flags.registry(address, c.settings, func() (subjects.Access, error) {
		return subjects.Access{User: user, Password: password}, nil
	})
}

func (c *Client) registry(address RegistryAddress, p *properties.Properties, credentials func() (subjects.Access, error)) (*subjects.Client, error) {
	if c.Timeout <= 0 {
		return nil, Usagef("--timeout %v: must be greater than 0", c.Timeout)
	}
	if err := Filled(c.cmd, strings.TrimPrefix(address.Flag, "--")); err != nil {
		return nil, err
	}
	location, from := address.Value, address.Flag
	if file, ok := strings.CutPrefix(location, "@"); ok { // keeps a password out of the process list
		var err error
		if location, err = properties.ReadText(file); err != nil {
			return nil, Usagef("%s: %v", from, err)
		}
	} else if location == "" {
		location, from = cmp.Or(p.RegistryURL(), defaultRegistry), "schema.registry.url"
	}
	urls, err := subjects.ParseURLs(location)
	if err != nil {
		return nil, Usagef("%s: %v", from, err)
	}
	credentials = sync.OnceValues(credentials) // they may prompt for a password
	return subjects.NewFunc(urls, func(u *url.URL) (access subjects.Access, err error) {
		if u.User == nil {
			access, err = credentials()
		}
		access.Timeout = c.Timeout
		if err == nil && u.Scheme == "https" {
			access.TLS, err = renewingRegistryTLS(p, u.Hostname())
		}
		if err != nil {
			return access, WithCode(ExitUsage, err)
		}
		return access, nil
	})
}

// renewingRegistryTLS lets the console and other long commands follow renewed certificates. The initial stores apply if the
// files are pipes, have been removed, or are being written.
func renewingRegistryTLS(p *properties.Properties, host string) (*tls.Config, error) {
	initial, err := p.RegistryTLS(host)
	if err != nil {
		return nil, err
	}
	current := func() *tls.Config {
		if renewed, err := rereadable(p).RegistryTLS(host); err == nil {
			return renewed
		}
		return initial
	}
	config := initial.Clone()
	if initial.VerifyConnection != nil { // otherwise, the properties disable the verification
		config.VerifyConnection = func(state tls.ConnectionState) error { return current().VerifyConnection(state) }
	}
	config.GetClientCertificate = func(request *tls.CertificateRequestInfo) (*tls.Certificate, error) {
		for _, certificate := range current().Certificates {
			if request.SupportsCertificate(&certificate) == nil {
				return &certificate, nil
			}
		}
		return new(tls.Certificate), nil // sends no certificate
	}
	return config, nil
}

// ExplainRegistry adds a remedy and an exit code to an error of a registry client.
func (c *Client) ExplainRegistry(err error) error {
	unreachable, isUnreachable := errors.AsType[*subjects.UnreachableError](err)
	switch status := subjects.Status(err); {
	case err == nil || errors.As(err, new(*exitError)):
		return err
	case c.cmd.Context().Err() != nil:
		return errors.New("interrupted")
	case errors.Is(err, context.DeadlineExceeded):
		return fmt.Errorf("%w; check the registry, or raise --timeout", err)
	case isUnreachable && aboutOurs(err):
		return fmt.Errorf("%w; set -X ssl.keystore.location=FILE to a client certificate that the registry trusts", err)
	case isUnreachable:
		return cmp.Or(certificateError(unreachable.Host, err), fmt.Errorf("%w; check the URL, and the nodes' registry.listeners", err))
	case subjects.IsNotFound(err):
		return WithCode(ExitUnhealthy, err)
	case status == http.StatusUnauthorized:
		return fmt.Errorf("%w; check the credentials: put user:password@ into the URL, set basic.auth.user.info or bearer.auth.token, "+
			"or send the SASL credentials with -X basic.auth.credentials.source=SASL_INHERIT", err)
	case subjects.MayNeedTLS(err):
		return fmt.Errorf("%w; if the registry uses TLS, start its URL with https://", err)
	case status == http.StatusNotFound || status/100 == 3:
		return fmt.Errorf("%w; check that the URL is that of a schema registry", err)
	}
	return err
}

// ExplainRegistryBesideKafka is ExplainRegistry for a command that connects to brokers with the same properties.
func (c *Client) ExplainRegistryBesideKafka(err error) error {
	if errors.As(err, new(x509.UnknownAuthorityError)) {
		return fmt.Errorf("%w; that property also applies to the brokers, so add their CA certificate to the file, "+
			"or set security.protocol if they do not use TLS", c.ExplainRegistry(err))
	}
	return c.ExplainRegistry(err)
}
