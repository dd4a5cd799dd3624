// Package cert has the commands that make certificates for a cluster and its users, and show what is in key and trust stores. A secured
// cluster needs no other tool for them.
package cert

import (
	"crypto"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/platform/text"
	"github.com/chronik-stream/chronik/internal/security/certs"
	"github.com/chronik-stream/chronik/internal/security/certs/authority"
)

const (
	caFile, caKeyFile = "ca.pem", "ca.key"
	// early is how long before it is made a certificate begins, for machines whose clocks are behind.
	early = time.Hour
	day   = 24 * time.Hour
)

// maker is what the commands that make certificates have in common.
type maker struct {
	*command.Globals
	dir     string
	days    int
	replace bool
}

// Command makes the command for certificates.
func Command(g *command.Globals) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "cert",
		Short: "Make and show certificates",
		Long: "Makes an authority, and certificates that it signs for nodes and users; shows what is in a key or trust store. Nodes and Kafka's\n" +
			"clients take the files as they are, in ssl.keystore.location and ssl.truststore.location.",
	}
	return command.WithSubcommands(cmd, ca(g), node(g), client(g), show(g))
}

func (m *maker) flags(cmd *cobra.Command, days int) {
	command.TextVar(cmd.Flags(), &m.dir, "dir", "", "dir", "folder of the files (default: this one)")
	cmd.Flags().IntVar(&m.days, "days", days, "how long the certificate is valid")
}

// period returns when a certificate that is made now begins and ends.
func (m *maker) period() (from, until time.Time, err error) {
	const most = 100 * 365
	if m.days < 1 || m.days > most {
		return from, until, command.Usagef("--days %d: must lie between 1 and %d", m.days, most)
	}
	now := time.Now().Truncate(time.Second)
	return now.Add(-early), now.Add(time.Duration(m.days) * day), nil
}

func (m *maker) path(name string) string { return filepath.Join(m.dir, name) }

func ca(g *command.Globals) *cobra.Command {
	m := &maker{Globals: g}
	cmd := &cobra.Command{
		Use:   "ca",
		Short: "Make an authority that signs certificates",
		Long: "Writes ca.pem, the certificate that nodes and clients trust (ssl.truststore.location), and ca.key, the key that signs others. Who has\n" +
			"ca.key can be any node and any user: it is needed by 'cert node' and 'cert client' only, on no node.",
		Example: "  chronik-server cert ca",
		Args:    command.NoArgs,
	}
	m.flags(cmd, 3650)
	cmd.RunE = func(*cobra.Command, []string) error {
		from, until, err := m.period()
		if err != nil {
			return err
		}
		// The name has the time, so that two authorities can be told apart.
		name := "Chronik CA " + time.Now().UTC().Format("2006-01-02 15:04:05")
		issued, err := authority.New(&x509.Certificate{Subject: pkix.Name{CommonName: name}, NotBefore: from, NotAfter: until, MaxPathLenZero: true})
		if err != nil {
			return err
		}
		key, err := issued.KeyPEM()
		if err != nil {
			return err
		}
		for _, name := range []string{caFile, caKeyFile} {
			if _, err := os.Lstat(m.path(name)); !errors.Is(err, fs.ErrNotExist) {
				return fmt.Errorf("%s is there already, and no certificate that it has signed would be valid without it; take another --dir for another authority", m.path(name))
			}
		}
		if err := create(m.path(caKeyFile), key, 0o600); err != nil {
			return err
		}
		if err := create(m.path(caFile), issued.CertificatePEM(), 0o644); err != nil {
			return err
		}
		return m.wrote(caFile, issued.Certificate, "the certificate to trust; its key is in "+m.path(caKeyFile)+", keep it safe")
	}
	return cmd
}

// wrote tells what a command has made.
func (m *maker) wrote(name string, c *x509.Certificate, what string) error {
	_, err := fmt.Fprintf(m.Out, "%s: %s; valid until %s\n", m.path(name), what, c.NotAfter.UTC().Format(time.DateOnly))
	return err
}

func node(g *command.Globals) *cobra.Command {
	m := &maker{Globals: g}
	var id int32
	var hosts []string
	cmd := &cobra.Command{
		Use:   "node --id N --host HOST,...",
		Short: "Make a node's key and certificate",
		Long: "Writes node-N.pem, a private key with its certificate, for ssl.keystore.location of the node with that id. The hosts are the names and\n" +
			"addresses by which clients and other nodes reach it: those in advertised.listeners and in the peers of others.\n\n" +
			"With --replace the file is written anew, for the same hosts unless others are named. A running node takes it within ten seconds.",
		Example: "  chronik-server cert node --id 2 --host broker-2.example.org,10.0.0.2\n" +
			"  chronik-server cert node --id 2 --replace",
		Args: command.NoArgs,
	}
	m.flags(cmd, 365)
	cmd.Flags().Int32Var(&id, "id", 0, "the node's id")
	cmd.Flags().StringSliceVar(&hosts, "host", nil, "names and addresses of the node, separated by commas")
	cmd.Flags().BoolVar(&m.replace, "replace", false, "write the file anew if it is there")
	cmd.RunE = func(*cobra.Command, []string) error {
		if id < 1 {
			return command.Usagef("cert node needs --id with the node's id, a number from 1 on")
		}
		name := fmt.Sprintf("node-%d.pem", id)
		if len(hosts) == 0 && m.replace {
			hosts = m.hostsIn(name)
		}
		if len(hosts) == 0 {
			return command.Usagef("cert node needs --host with the names and addresses by which clients and other nodes reach the node")
		}
		from, until, err := m.period()
		if err != nil {
			return err
		}
		template, err := authority.Node(id, hosts, from, until)
		if err != nil {
			return command.Usagef("--host %v", err)
		}
		return m.issue(name, template, fmt.Sprintf("key and certificate of node %d, reached as %s", id, strings.Join(hosts, ", ")))
	}
	return cmd
}

// hostsIn returns the hosts of the certificate that a file has, none if it cannot be read.
func (m *maker) hostsIn(name string) []string {
	store, err := os.ReadFile(m.path(name))
	if err != nil {
		return nil
	}
	list, err := certs.Entries(store, "")
	if err != nil || len(list) == 0 {
		return nil
	}
	return hostsOf(list[0].Certificate)
}

func client(g *command.Globals) *cobra.Command {
	m := &maker{Globals: g}
	cmd := &cobra.Command{
		Use:   "client NAME",
		Short: "Make a user's key and certificate",
		Long: "Writes NAME.pem, a private key with its certificate. Java's clients take it as ssl.keystore.location with ssl.keystore.type=PEM,\n" +
			"librdkafka as both ssl.certificate.location and ssl.key.location. Where ssl.client.auth asks for one, the client is the user CN=NAME.",
		Example: "  chronik-server cert client billing",
		Args:    command.RangeArgs(1, 1, "the name of the user"),
	}
	m.flags(cmd, 365)
	cmd.Flags().BoolVar(&m.replace, "replace", false, "write the file anew if it is there")
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		name := strings.TrimSpace(args[0])
		switch file := strings.ToLower(name); {
		case name == "" || len(name) > 64 || strings.ContainsFunc(name, func(r rune) bool { return r < ' ' || strings.ContainsRune(`/\:*?"<>|`, r) }) || strings.HasPrefix(name, "."):
			return command.Usagef(`%q cannot be the name of a user with a file: take 1 to 64 characters, none of / \ : * ? " < > |, and no dot at the beginning`, args[0])
		case file == "ca" || strings.HasPrefix(file, "node-"):
			return command.Usagef("%q is the name of a file for the authority or a node; take another one for the user", args[0])
		}
		from, until, err := m.period()
		if err != nil {
			return err
		}
		template := authority.User(name, from, until)
		return m.issue(name+".pem", template, "key and certificate of the user CN="+name)
	}
	return cmd
}

// issue signs a certificate and writes it to a file with its key.
func (m *maker) issue(name string, template *x509.Certificate, what string) error {
	signer, chain, err := m.authority()
	if err != nil {
		return err
	}
	issued, err := signer.Issue(template)
	if err != nil {
		return err
	}
	content, err := issued.KeyPEM()
	if err != nil {
		return err
	}
	content = slices.Concat(content, issued.CertificatePEM(), chain)
	if m.replace {
		err = replace(m.path(name), content)
	} else {
		err = create(m.path(name), content, 0o600)
	}
	if err != nil {
		return err
	}
	return m.wrote(name, issued.Certificate, what)
}

// authority reads ca.pem and ca.key, which may have been made by another tool. The chain has the certificates between the authority and the one
// that clients trust.
func (m *maker) authority() (by authority.Issued, chain []byte, err error) {
	var both []byte
	for _, name := range []string{caFile, caKeyFile} {
		content, err := os.ReadFile(m.path(name))
		if errors.Is(err, fs.ErrNotExist) {
			return by, nil, fmt.Errorf("%s is not there: make an authority with 'chronik-server cert ca', or name its folder with --dir", m.path(name))
		}
		if err != nil {
			return by, nil, err
		}
		both = append(append(both, text.Decode(content)...), '\n')
	}
	pair, err := certs.ReadPEM(both, m.path(caKeyFile))
	if err != nil {
		return by, nil, err
	}
	by = authority.Issued{Certificate: pair.Leaf, Key: pair.PrivateKey.(crypto.Signer)}
	switch {
	case !by.Certificate.IsCA:
		return by, nil, fmt.Errorf("%s is the key of a certificate that is no authority's, so it cannot sign others", m.path(caKeyFile))
	case time.Now().After(by.Certificate.NotAfter):
		return by, nil, fmt.Errorf("%s has expired: make another authority, and add its certificate to every trust store before its first use", m.path(caFile))
	}
	for _, der := range pair.Certificate {
		if c, err := x509.ParseCertificate(der); err == nil && !authority.SelfSigned(c) {
			chain = append(chain, authority.Issued{Certificate: c}.CertificatePEM()...)
		}
	}
	return by, chain, nil
}
