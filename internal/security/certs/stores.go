package certs

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"regexp"

	"github.com/pavlo-v-chernykh/keystore-go/v4"
	"software.sslmate.com/src/go-pkcs12"

	"github.com/chronik-stream/chronik/internal/platform/text"
)

// MaxStore is the size of the largest key or trust store. That of a system, with all public authorities, has a tenth of it. Clients may name one
// while a node runs, and reading takes many times the size, so that a large file could fill the memory.
const MaxStore = 2 << 20

// format is the format of a key store.
type format int8

const (
	formatUnknown format = iota
	formatPEM
	formatPKCS12
	formatJKS
	formatJCEKS
)

// formatOf recognizes a format by the content.
func formatOf(store []byte) format {
	switch {
	case bytes.HasPrefix(store, []byte{0xfe, 0xed, 0xfe, 0xed}):
		return formatJKS
	case bytes.HasPrefix(store, []byte{0xce, 0xce, 0xce, 0xce}):
		return formatJCEKS
	case bytes.Contains(store, []byte("-----BEGIN ")):
		return formatPEM
	case bytes.HasPrefix(store, []byte{0x30}):
		return formatPKCS12
	}
	return formatUnknown
}

// within matches a marker of PEM that does not begin its line.
var within = regexp.MustCompile(`(?:[ \t]|-----)-----(?:BEGIN|END) `)

// afterText matches the start of a PEM block that follows other text, such as the byte order mark of a concatenated
// file. Kafka reads such a block, but pem.Decode skips it.
var afterText = regexp.MustCompile(`([^\n])(-----BEGIN )`)

// asWritten returns a store as its tool has written it: an editor may have saved PEM with a byte order mark, or in UTF-16, and a script may have indented its
// lines, joined them by spaces, or concatenated files that lack a final newline.
func asWritten(store []byte) []byte {
	if formatOf(store) == formatPEM || formatOf(store) == formatUnknown {
		store = text.Decode(store)
		if within.Match(store) || joinedBlocks.Match(store) {
			return inLines(string(store))
		}
		if formatOf(store) == formatPEM {
			return afterText.ReplaceAll(store, []byte("$1\n$2"))
		}
	}
	return store
}

// unreadable is the error of a store whose format is not supported.
func unreadable(f format, property string, store []byte) error {
	switch {
	case len(store) == 0:
		return &Error{property, "the file is empty", "copy or generate it again"}
	case f == formatJCEKS:
		return &Error{property, "the file is a JCEKS key store, which is not supported", "convert it with keytool -importkeystore -deststoretype PKCS12"}
	}
	return &Error{property, "the file is not in PEM, PKCS12 or JKS format", "create one with openssl or keytool"}
}

// readKeys reads the private keys of a key store with their certificates.
func readKeys(store []byte, s *Settings) ([]tls.Certificate, error) {
	const property = "ssl.keystore.location"
	switch f := formatOf(store); f {
	case formatPEM:
		return readPEMKeys(store, property, s.KeyPassword)
	case formatPKCS12:
		key, first, others, err := pkcs12.DecodeChain(store, s.KeyStorePassword)
		if err == nil {
			return pairOf(key, append([]*x509.Certificate{first}, others...), property)
		}
		if !errors.Is(err, pkcs12.ErrIncorrectPassword) {
			if keys, certificates, err := keysOfPKCS12(store, s.KeyStorePassword); err == nil && len(keys) > 0 {
				return pairsOf(keys, certificates, property)
			}
		}
		return nil, pkcs12Error(err, property, "ssl.keystore.password", s.KeyStorePassword)
	case formatJKS:
		return readJKSKeys(store, s)
	default:
		return nil, unreadable(f, property, store)
	}
}

// pkcs12Error names the property to mend.
func pkcs12Error(err error, property, ofPassword, password string) error {
	switch {
	case errors.Is(err, pkcs12.ErrIncorrectPassword) && password == "":
		return &Error{ofPassword, "is missing: the file in " + property + " is password-protected", "set the password"}
	case errors.Is(err, pkcs12.ErrIncorrectPassword):
		return &Error{ofPassword, "is incorrect for the file in " + property, "use the password that the store was created with"}
	}
	if unsupported := unsupportedKey(property, err); unsupported != nil {
		return unsupported
	}
	return &Error{property, "cannot parse the file as PKCS12: " + err.Error(), "generate it again, including a private key"}
}

// openJKS reads a JKS store. As in Java, no password is needed to read certificates, and then nothing shows whether the file was changed.
func openJKS(store []byte, property, ofPassword, password string) (keystore.KeyStore, error) {
	ks := keystore.New(keystore.WithOrderedAliases(), keystore.WithCaseExactAliases())
	err := ks.Load(bytes.NewReader(store), passwordOfJKS(password))
	switch {
	case err == nil, password == "" && err.Error() == "got invalid digest":
		return ks, nil
	case err.Error() == "got invalid digest":
		return ks, &Error{ofPassword, "is incorrect for the file in " + property, "use the password that the store was created with"}
	}
	return ks, &Error{property, "cannot parse the file as JKS: " + err.Error(), "copy or generate it again"}
}

// passwordOfJKS returns a password as package keystore needs it: JKS has two bytes for each character, of which the package sets the first to 0. So others than
// those of Latin-1 cannot be had.
func passwordOfJKS(password string) []byte {
	var latin []byte
	for _, r := range password {
		latin = append(latin, byte(r))
	}
	return latin
}

func readJKSKeys(store []byte, s *Settings) ([]tls.Certificate, error) {
	const property = "ssl.keystore.location"
	ks, err := openJKS(store, property, "ssl.keystore.password", s.KeyStorePassword)
	if err != nil {
		return nil, err
	}
	var pairs []tls.Certificate
	for _, alias := range ks.Aliases() {
		if !ks.IsPrivateKeyEntry(alias) {
			continue
		}
		entry, err := ks.GetPrivateKeyEntry(alias, passwordOfJKS(cmp.Or(s.KeyPassword, s.KeyStorePassword)))
		if err != nil && s.KeyPassword == "" && s.KeyStorePassword == "" {
			return nil, &Error{"ssl.keystore.password", "is missing: the file in " + property + " is password-protected", "set the password"}
		}
		if err != nil {
			return nil, &Error{"ssl.key.password", "cannot decrypt the private key " + alias, "set the password of the key; the default is the key store password"}
		}
		key, err := x509.ParsePKCS8PrivateKey(entry.PrivateKey)
		if err != nil {
			return nil, cmp.Or[error](unsupportedKey(property, err), &Error{property, "cannot parse the private key " + alias + ": " + err.Error(), ""})
		}
		chain, err := jksCertificates(entry.CertificateChain, property)
		if err != nil {
			return nil, err
		}
		pair, err := pairOf(key, chain, property)
		if err != nil {
			return nil, err
		}
		pairs = append(pairs, pair...)
	}
	if len(pairs) == 0 {
		return nil, &Error{property, "the file contains no private key", "add one with keytool -genkeypair or -importkeystore"}
	}
	return pairs, nil
}

func jksCertificates(entries []keystore.Certificate, property string) ([]*x509.Certificate, error) {
	var list []*x509.Certificate
	for _, e := range entries {
		c, err := x509.ParseCertificate(e.Content)
		if err != nil {
			return nil, &Error{property, "the file contains an invalid certificate: " + err.Error(), ""}
		}
		list = append(list, c)
	}
	return list, nil
}

// readTrusted reads the certificates of a trust store that Java would trust: those that are marked as trusted, and the first of each key's.
func readTrusted(store []byte, s *Settings) ([]*x509.Certificate, error) {
	const property, ofPassword = "ssl.truststore.location", "ssl.truststore.password"
	switch f := formatOf(store); f {
	case formatPEM:
		return pemCertificates(store, property)
	case formatPKCS12:
		list, err := pkcs12.DecodeTrustStore(store, s.TrustStorePassword)
		if err == nil {
			return list, nil
		}
		if errors.Is(err, pkcs12.ErrIncorrectPassword) {
			return nil, pkcs12Error(err, property, ofPassword, s.TrustStorePassword)
		}
		// It also holds keys or certificates that are not trusted. The password is the right one, or that was another error.
		if list, err = trustedOfPKCS12(store, s.TrustStorePassword); err != nil {
			return nil, &Error{property, "cannot parse the file as PKCS12: " + err.Error(), "export the trusted certificates to a separate file, with keytool -importcert or as PEM"}
		}
		return list, nil
	case formatJKS:
		ks, err := openJKS(store, property, ofPassword, s.TrustStorePassword)
		if err != nil {
			return nil, err
		}
		var entries []keystore.Certificate
		for _, alias := range ks.Aliases() {
			if e, err := ks.GetTrustedCertificateEntry(alias); err == nil {
				entries = append(entries, e.Certificate)
			} else if chain, err := ks.GetPrivateKeyEntryCertificateChain(alias); err == nil && len(chain) > 0 {
				entries = append(entries, chain[0])
			}
		}
		return jksCertificates(entries, property)
	default:
		return nil, unreadable(f, property, store)
	}
}
