package cert

import (
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/rsa"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/properties"
	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/security/certs"
	"github.com/chronik-stream/chronik/internal/security/certs/authority"
)

// shown is a certificate as cert show prints it.
type shown struct {
	File       string    `json:"file"`
	Subject    string    `json:"subject"`
	User       string    `json:"user"` // whom a node takes a client for that shows it
	Node       *int32    `json:"node,omitempty"`
	Hosts      []string  `json:"hosts"`
	Uses       []string  `json:"uses"`
	Issuer     string    `json:"issuer"`
	Begins     time.Time `json:"begins"`
	Ends       time.Time `json:"ends"`
	Algorithm  string    `json:"algorithm"`
	PrivateKey bool      `json:"privateKey"` // is in the file
}

func show(g *command.Globals) *cobra.Command {
	var format, passwordFile string
	cmd := &cobra.Command{
		Use:   "show FILE...",
		Short: "Show the certificates in key stores and trust stores",
		Long: "Shows the subject, hosts, usage and expiration of each certificate in PEM, PKCS12 or JKS files. The user is the result\n" +
			"of ssl.principal.mapping.rules, which is read from --config, -o or the environment, as on a node.",
		Example: "  chronik-server cert show node-2.pem ca.pem\n" +
			"  chronik-server cert show keystore.p12 --password-file password.txt",
		Args: command.RangeArgs(1, 0, "a file"),
	}
	command.FormatVar(cmd.Flags(), &format)
	command.TextVar(cmd.Flags(), &passwordFile, "password-file", "", "file", "file whose first line is the password of the stores")
	cmd.RunE = func(cmd *cobra.Command, files []string) error {
		if err := command.Filled(cmd, "password-file"); err != nil {
			return err
		}
		rules, err := mappingRules(g, cmd)
		if err != nil {
			return err
		}
		password, err := passwordIn(passwordFile)
		if err != nil {
			return err
		}
		list := []shown{}
		for _, file := range files {
			store, err := os.ReadFile(file)
			if err != nil {
				return err
			}
			entries, err := certs.Entries(store, password)
			if errors.Is(err, certs.ErrPassword) && password == "" {
				if !g.AtTerminal() {
					return command.Usagef("%s is password-protected; set --password-file", file)
				}
				if password, err = g.AskSecret(cmd.Context(), "password for "+file+": "); err != nil {
					return err
				}
				entries, err = certs.Entries(store, password)
			}
			if err != nil {
				return fmt.Errorf("%s: %w", file, err)
			}
			if len(entries) == 0 {
				return fmt.Errorf("%s: contains no certificate", file)
			}
			for _, e := range entries {
				list = append(list, describe(file, e, rules))
			}
		}
		r := command.Result{Value: list, Table: func(t *command.Table) { write(t, list) }}
		for _, s := range list {
			r.Names = append(r.Names, s.Subject)
		}
		return r.Print(g.Out, format)
	}
	return cmd
}

// mappingRules are those of the configuration that a node would have. Certificates are shown without it, too: it may be that of another machine.
func mappingRules(g *command.Globals, cmd *cobra.Command) (certs.Rules, error) {
	const property = "ssl.principal.mapping.rules"
	cfg, err := g.Load(cmd, config.ByPeers)
	if err != nil {
		fmt.Fprintf(g.Err, "chronik-server: ignoring %s because the configuration is invalid: %s\n", property, command.OneLine(err))
		return certs.ParseRules("DEFAULT")
	}
	rules, _ := cfg.Lookup(property)
	return certs.ParseRules(rules.Text)
}

func passwordIn(file string) (string, error) {
	if file == "" {
		return "", nil
	}
	content, err := properties.ReadText(file)
	if err != nil {
		return "", command.Usagef("--password-file: %v", err)
	}
	password, _, _ := strings.Cut(content, "\n")
	return password, nil
}

func describe(file string, e certs.Entry, rules certs.Rules) shown {
	c := e.Certificate
	s := shown{
		File: file, Hosts: hostsOf(c), Uses: uses(c), Issuer: c.Issuer.String(), Begins: c.NotBefore.UTC(), Ends: c.NotAfter.UTC(),
		Algorithm: algorithm(c), PrivateKey: e.Key,
	}
	s.Subject, _ = certs.Subject(c)
	s.User, _ = rules.Name(s.Subject)
	if id, ok := authority.NodeID(c); ok {
		s.Node = &id
	}
	return s
}

// hostsOf lists the names and addresses that a certificate is valid for.
func hostsOf(c *x509.Certificate) []string {
	hosts := append([]string{}, c.DNSNames...)
	for _, ip := range c.IPAddresses {
		hosts = append(hosts, ip.String())
	}
	return hosts
}

// uses lists what a certificate may be used for.
func uses(c *x509.Certificate) []string {
	if c.IsCA {
		return []string{"authority"}
	}
	list := []string{}
	for _, u := range []struct {
		usage x509.ExtKeyUsage
		name  string
	}{{x509.ExtKeyUsageServerAuth, "server"}, {x509.ExtKeyUsageClientAuth, "client"}} {
		if len(c.ExtKeyUsage)+len(c.UnknownExtKeyUsage) == 0 || slices.Contains(c.ExtKeyUsage, u.usage) || slices.Contains(c.ExtKeyUsage, x509.ExtKeyUsageAny) {
			list = append(list, u.name)
		}
	}
	return list
}

func algorithm(c *x509.Certificate) string {
	switch key := c.PublicKey.(type) {
	case *ecdsa.PublicKey:
		return "ECDSA " + key.Params().Name
	case *rsa.PublicKey:
		return fmt.Sprintf("RSA %d", key.N.BitLen())
	case ed25519.PublicKey:
		return "Ed25519"
	}
	return certs.UnsupportedAlgorithm(c) + " (unsupported)"
}

func write(t *command.Table, list []shown) {
	for _, s := range list {
		t.Line("%s", s.File)
		t.Head("  subject", s.Subject)
		if !slices.Contains(s.Uses, "authority") {
			user := s.User
			if user == "" {
				user = "none: no rule in ssl.principal.mapping.rules applies"
			}
			t.Row("  user", user)
			t.Row("  hosts", command.OrDash(strings.Join(s.Hosts, ", ")))
		}
		if s.Node != nil {
			t.Row("  node", *s.Node)
		}
		t.Row("  use", command.OrDash(strings.Join(s.Uses, ", ")))
		t.Row("  issuer", s.Issuer)
		t.Row("  ends", ends(s))
		key := s.Algorithm
		if s.PrivateKey {
			key += ", private key included"
		}
		t.Row("  key", key)
	}
}

func ends(s shown) string {
	text := s.Ends.Format(time.DateTime) + " UTC"
	switch left := time.Until(s.Ends); {
	case left < 0:
		return text + ", expired"
	case time.Now().Before(s.Begins):
		return text + ", not valid before " + s.Begins.Format(time.DateTime) + " UTC"
	default:
		return fmt.Sprintf("%s, in %s", text, client.Plural(int(left/day), "day"))
	}
}
