package cert

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/text/encoding/unicode"
	"software.sslmate.com/src/go-pkcs12"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/security/certs/certstest"
)

func TestANewCACreatesItsDirectory(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "new")
	cmd := Command(&command.Globals{Env: &command.Env{Out: io.Discard}})
	cmd.SetArgs([]string{"ca", "--dir", dir})
	if err := cmd.Execute(); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(filepath.Join(dir, caFile)); err != nil {
		t.Error(err)
	}
}

func TestAFailedCALeavesNoKey(t *testing.T) {
	m := &maker{dir: t.TempDir()}
	if err := os.Mkdir(m.path(caFile), 0o700); err != nil { // the second write fails, as on a full disk
		t.Fatal(err)
	}
	err := m.writeCA([]byte("key"), []byte("certificate"))
	if err == nil || m.has(caKeyFile) {
		t.Errorf("error %v, key kept: %t", err, m.has(caKeyFile))
	}
}

// An authority below another one, as a company has it for each department, signs certificates that who trusts the upper one accepts.
func TestAnAuthorityBelowAnother(t *testing.T) {
	root := certstest.New(t, "root")
	below := root.Issue(&x509.Certificate{Subject: pkix.Name{CommonName: "below"}, IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign})
	dir := t.TempDir()
	for name, content := range map[string][]byte{caFile: append(below.Cert, root.PEM...), caKeyFile: below.Key} {
		if err := os.WriteFile(filepath.Join(dir, name), content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	var out bytes.Buffer
	cmd := Command(&command.Globals{Env: &command.Env{Out: &out}})
	cmd.SetArgs([]string{"node", "--id", "1", "--host", "node-1", "--dir", dir})
	if err := cmd.Execute(); err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(dir, "node-1.pem")
	pair, err := tls.LoadX509KeyPair(file, file)
	if err != nil || len(pair.Certificate) != 2 {
		t.Fatalf("%d certificates, %v", len(pair.Certificate), err)
	}
	between := x509.NewCertPool()
	c, err := x509.ParseCertificate(pair.Certificate[1])
	if err != nil {
		t.Fatal(err)
	}
	between.AddCert(c)
	for _, use := range []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth} {
		if _, err := pair.Leaf.Verify(x509.VerifyOptions{DNSName: "node-1", Roots: root.Trust().RootCAs, Intermediates: between, KeyUsages: []x509.ExtKeyUsage{use}}); err != nil {
			t.Error(err)
		}
	}
}

// The files of an authority may have been saved by an editor that puts a byte order mark before them, or by PowerShell.
func TestAnAuthorityAsPeopleSaveIt(t *testing.T) {
	ca := certstest.New(t, "ca")
	key := ca.Issue(&x509.Certificate{Subject: pkix.Name{CommonName: "below"}, IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign})
	wide, err := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().Bytes(key.Cert)
	if err != nil {
		t.Fatal(err)
	}
	for name, saved := range map[string][]byte{"UTF-8 with a mark": append([]byte("\ufeff"), key.Cert...), "UTF-16": wide} {
		dir := t.TempDir()
		for file, content := range map[string][]byte{caFile: saved, caKeyFile: append([]byte("\ufeff"), key.Key...)} {
			if err := os.WriteFile(filepath.Join(dir, file), content, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		cmd := Command(&command.Globals{Env: &command.Env{Out: io.Discard}})
		cmd.SilenceUsage, cmd.SilenceErrors = true, true
		cmd.SetArgs([]string{"client", "billing", "--dir", dir})
		if err := cmd.Execute(); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// A store with a password is shown when it is given, however the file with it was saved.
func TestShowWithAPassword(t *testing.T) {
	dir := t.TempDir()
	pair := certstest.New(t, "ca").Client("billing").Pair(t)
	store, err := pkcs12.Modern.Encode(pair.PrivateKey, pair.Leaf, nil, "s3 cret")
	if err != nil {
		t.Fatal(err)
	}
	for name, content := range map[string][]byte{"store.p12": store, "right": []byte("\ufeffs3 cret\r\n"), "wrong": []byte("x")} {
		if err := os.WriteFile(filepath.Join(dir, name), content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for password, want := range map[string]string{
		"":      filepath.Join(dir, "store.p12") + " is password-protected; set --password-file",
		"wrong": filepath.Join(dir, "store.p12") + ": the password is missing or incorrect",
		"right": "",
	} {
		var out bytes.Buffer
		cmd := Command(&command.Globals{Env: &command.Env{Out: &out}})
		cmd.SilenceUsage, cmd.SilenceErrors = true, true
		args := []string{"show", filepath.Join(dir, "store.p12")}
		if password != "" {
			args = append(args, "--password-file", filepath.Join(dir, password))
		}
		cmd.SetArgs(args)
		got := ""
		if err := cmd.Execute(); err != nil {
			got = err.Error()
		}
		if got != want || want == "" && !strings.Contains(out.String(), "  user      CN=billing,O=Chronik\n") {
			t.Errorf("with the password %q: %s %s", password, got, out.String())
		}
	}
}

// A file without a certificate, such as the key of an authority, is no success without a word.
func TestShowAKeyAlone(t *testing.T) {
	path := filepath.Join(t.TempDir(), "ca.key")
	if err := os.WriteFile(path, certstest.New(t, "ca").Client("ada").Key, 0o600); err != nil {
		t.Fatal(err)
	}
	cmd := Command(&command.Globals{Env: &command.Env{Out: io.Discard}})
	cmd.SilenceUsage, cmd.SilenceErrors = true, true
	cmd.SetArgs([]string{"show", path})
	if err := cmd.Execute(); err == nil || err.Error() != path+": contains no certificate" {
		t.Errorf("cert show of a key: %v", err)
	}
}
