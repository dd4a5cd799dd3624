// Package cert implements the commands that create a CA and certificates for nodes and users, and that show the
// contents of key stores and trust stores. Securing a cluster needs no other certificate tool.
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
	// The default validity periods.
	caDays, leafDays = 3650, 365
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
		Short: "Create and inspect TLS certificates",
		Long: "Creates a certificate authority (CA), issues certificates for nodes and users, and shows the contents of key stores\n" +
			"and trust stores. Nodes and Kafka clients use the files directly as ssl.keystore.location and ssl.truststore.location.",
	}
	return command.WithSubcommands(cmd, ca(g), node(g), clientCommand(g), show(g))
}

func (m *maker) flags(cmd *cobra.Command, days int) {
	command.TextVar(cmd.Flags(), &m.dir, "dir", "", "dir", "directory for the files (default: the current directory)")
	cmd.Flags().IntVar(&m.days, "days", days, "validity period of the certificate in days")
}

// period returns when a certificate that is made now begins and ends.
func (m *maker) period() (from, until time.Time, err error) {
	const most = 100 * 365
	if m.days < 1 || m.days > most {
		return from, until, command.Usagef("--days %d: must be between 1 and %d", m.days, most)
	}
	now := time.Now().Truncate(time.Second)
	return now.Add(-early), now.Add(time.Duration(m.days) * day), nil
}

func (m *maker) path(name string) string { return filepath.Join(m.dir, name) }

func ca(g *command.Globals) *cobra.Command {
	m := &maker{Globals: g}
	cmd := &cobra.Command{
		Use:   "ca",
		Short: "Create a certificate authority (CA)",
		Long: "Writes ca.pem, the CA certificate that nodes and clients trust (ssl.truststore.location), and ca.key, its private key.\n" +
			"Anyone with ca.key can impersonate any node or user. Only 'cert node' and 'cert client' need it; keep it off the nodes.",
		Example: "  chronik-server cert ca",
		Args:    command.NoArgs,
	}
	m.flags(cmd, caDays)
	cmd.RunE = func(*cobra.Command, []string) error { return m.createCA() }
	return cmd
}

func (m *maker) createCA() error {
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
			return fmt.Errorf("%s already exists, and replacing it would invalidate the certificates that it has signed; use another --dir for a new CA", m.path(name))
		}
	}
	if err := os.MkdirAll(filepath.Clean(m.dir), 0o755); err != nil {
		return err
	}
	if err := m.writeCA(key, issued.CertificatePEM()); err != nil {
		return err
	}
	return m.wrote(caFile, issued.Certificate, "CA certificate; keep its private key "+m.path(caKeyFile)+" secret")
}

// writeCA creates both files or neither, because a key without its certificate would block the next attempt.
func (m *maker) writeCA(key, certificate []byte) error {
	if err := create(m.path(caKeyFile), key, 0o600); err != nil {
		return err
	}
	if err := create(m.path(caFile), certificate, 0o644); err != nil {
		return errors.Join(err, os.Remove(m.path(caKeyFile)))
	}
	return nil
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
		Short: "Create a key and certificate for a node",
		Long: "Writes node-N.pem, a private key and certificate to use as ssl.keystore.location on node N. List every host name and\n" +
			"IP address at which clients and other nodes reach the node, as in advertised.listeners and in the peers of other nodes.\n\n" +
			"--replace renews the file, for the same hosts unless --host is set. A running node reloads it within ten seconds.",
		Example: "  chronik-server cert node --id 2 --host broker-2.example.org,10.0.0.2\n" +
			"  chronik-server cert node --id 2 --replace",
		Args: command.NoArgs,
	}
	m.flags(cmd, leafDays)
	cmd.Flags().Int32Var(&id, "id", 0, "id of the node")
	cmd.Flags().StringSliceVar(&hosts, "host", nil, "host names and IP addresses of the node, separated by commas")
	cmd.Flags().BoolVar(&m.replace, "replace", false, "overwrite the file if it exists")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if id < 0 || !cmd.Flags().Changed("id") {
			return command.Usagef("cert node requires --id with the node id (0 or higher)")
		}
		if len(hosts) == 0 && m.replace {
			hosts = m.hostsIn(nodeFile(id))
		}
		if len(hosts) == 0 {
			return command.Usagef("cert node requires --host with the host names and IP addresses at which clients and other nodes reach the node")
		}
		return m.issueNode(id, hosts)
	}
	return cmd
}

func nodeFile(id int32) string { return fmt.Sprintf("node-%d.pem", id) }

func (m *maker) issueNode(id int32, hosts []string) error {
	from, until, err := m.period()
	if err != nil {
		return err
	}
	template, err := authority.Node(id, hosts, from, until)
	if err != nil {
		return command.Usagef("--host %v", err)
	}
	return m.issue(nodeFile(id), template, fmt.Sprintf("key and certificate of node %d for %s", id, strings.Join(hosts, ", ")))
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

func clientCommand(g *command.Globals) *cobra.Command {
	m := &maker{Globals: g}
	cmd := &cobra.Command{
		Use:   "client NAME",
		Short: "Create a key and certificate for a user",
		Long: "Writes NAME.pem, a private key and certificate for mutual TLS. Java clients use it as ssl.keystore.location with\n" +
			"ssl.keystore.type=PEM, and librdkafka as both ssl.certificate.location and ssl.key.location. On a listener with\n" +
			"ssl.client.auth, the client authenticates as the user CN=NAME.",
		Example: "  chronik-server cert client billing",
		Args:    command.RangeArgs(1, 1, "a user name"),
	}
	m.flags(cmd, leafDays)
	cmd.Flags().BoolVar(&m.replace, "replace", false, "overwrite the file if it exists")
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		name := strings.TrimSpace(args[0])
		switch file := strings.ToLower(name); {
		case name == "" || len(name) > 64 || strings.ContainsFunc(name, func(r rune) bool { return r < ' ' || strings.ContainsRune(`/\:*?"<>|`, r) }) || strings.HasPrefix(name, "."):
			return command.Usagef(`invalid user name %q: it is also the file name, so use 1 to 64 characters, none of / \ : * ? " < > |, and no leading dot`, args[0])
		case file == "ca" || strings.HasPrefix(file, "node-"):
			return command.Usagef("%q is reserved for the files of the CA and the nodes; use another user name", args[0])
		}
		from, until, err := m.period()
		if err != nil {
			return err
		}
		template := authority.User(name, from, until)
		return m.issue(name+".pem", template, "key and certificate of user CN="+name)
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
			return by, nil, fmt.Errorf("%s does not exist; create a CA with 'chronik-server cert ca', or set its directory with --dir", m.path(name))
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
		return by, nil, fmt.Errorf("%s does not belong to a CA certificate and cannot sign certificates", m.path(caKeyFile))
	case time.Now().After(by.Certificate.NotAfter):
		return by, nil, fmt.Errorf("%s has expired; create a new CA, and add its certificate to every trust store before you use it", m.path(caFile))
	}
	for _, der := range pair.Certificate {
		if c, err := x509.ParseCertificate(der); err == nil && !authority.SelfSigned(c) {
			chain = append(chain, authority.Issued{Certificate: c}.CertificatePEM()...)
		}
	}
	return by, chain, nil
}
