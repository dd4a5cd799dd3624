package certs

import (
	"crypto/ecdsa"
	"crypto/rsa"
	"crypto/x509"
	"crypto/x509/pkix"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"unicode/utf16"

	"software.sslmate.com/src/go-pkcs12"

	"github.com/chronik-stream/chronik/internal/security/certs/certstest"
	"github.com/chronik-stream/chronik/internal/testutil/alloctest"
)

// workshop makes files in a directory with the tools that operators use.
type workshop struct {
	t   *testing.T
	dir string
}

func newWorkshop(t *testing.T, tool string) *workshop {
	t.Helper()
	if _, err := exec.LookPath(tool); err != nil {
		t.Skipf("%s is not there", tool)
	}
	return &workshop{t, t.TempDir()}
}

func (w *workshop) path(name string) string { return filepath.Join(w.dir, name) }

func (w *workshop) write(name string, content []byte) string {
	w.t.Helper()
	if err := os.WriteFile(w.path(name), content, 0o600); err != nil {
		w.t.Fatal(err)
	}
	return w.path(name)
}

// run calls a tool in the directory. The arguments are separated by spaces.
func (w *workshop) run(line string) {
	w.t.Helper()
	args := strings.Fields(line)
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Dir = w.dir
	cmd.Env = append(os.Environ(), "JAVA_TOOL_OPTIONS=-XX:TieredStopAtLevel=1 -XX:+UseSerialGC") // cheaper for a short run
	if out, err := cmd.CombinedOutput(); err != nil {
		w.t.Fatalf("%s: %v\n%s", line, err, out)
	}
}

// names reads the stores of s, and returns the subject of the key's certificate, the kind of the key, the length of the chain and the trusted subjects.
func names(t *testing.T, s Settings) string {
	t.Helper()
	from, err := s.fetch(os.ReadFile)
	if err != nil {
		return err.Error()
	}
	n, err := s.state(from)
	if err != nil {
		return err.Error()
	}
	var b strings.Builder
	for _, pair := range n.pairs {
		kind := "another"
		switch pair.PrivateKey.(type) {
		case *rsa.PrivateKey:
			kind = "RSA"
		case *ecdsa.PrivateKey:
			kind = "ECDSA"
		}
		b.WriteString(pair.Leaf.Subject.CommonName + " " + kind + " " + strings.Repeat("+", len(pair.Certificate)))
	}
	for _, c := range n.trusted {
		b.WriteString(" trusts " + c.Subject.CommonName)
	}
	return b.String()
}

// held lists what Entries finds in a file: + stands for a private key.
func (w *workshop) held(name, password string) string {
	w.t.Helper()
	store, err := os.ReadFile(w.path(name))
	if err != nil {
		w.t.Fatal(err)
	}
	entries, err := Entries(store, password)
	if err != nil {
		return err.Error()
	}
	var list []string
	for _, e := range entries {
		list = append(list, e.Certificate.Subject.CommonName+map[bool]string{true: "+"}[e.Key])
	}
	slices.Sort(list)
	return strings.Join(list, " ")
}

// Stores of keytool are read as Java reads them, whatever their type is called.
func TestStoresOfKeytool(t *testing.T) {
	if testing.Short() {
		t.Skip("it starts Java six times")
	}
	w := newWorkshop(t, "keytool")
	w.write("ca.pem", certstest.New(t, "ca").PEM)
	const pass = " -storepass changeit -noprompt -storetype "
	for kind, algorithm := range map[string]string{"JKS": "RSA -keysize 2048", "PKCS12": "EC -groupname secp256r1"} {
		w.run("keytool -genkeypair -alias node -dname CN=node -keystore keys" + kind + pass + kind + " -keyalg " + algorithm)
		w.run("keytool -importcert -alias authority -file ca.pem -keystore keys" + kind + pass + kind)
		w.run("keytool -importcert -alias authority -file ca.pem -keystore trust" + kind + pass + kind)
		want := map[string]string{"JKS": "node RSA + trusts ca", "PKCS12": "node ECDSA + trusts ca"}[kind]
		s := Settings{KeyStore: w.path("keys" + kind), KeyStorePassword: "changeit", TrustStore: w.path("trust" + kind), TrustStorePassword: "changeit"}
		if got := names(t, s); got != want {
			t.Errorf("%s: %s, want %s", kind, got, want)
		}
		if got := w.held("keys"+kind, "changeit"); got != "ca node+" {
			t.Errorf("%s: listed as %s", kind, got)
		}
		if got := w.held("trust"+kind, "changeit"); got != "ca" {
			t.Errorf("trusted by %s: listed as %s", kind, got)
		}
		if got := w.held("keys"+kind, "wrong"); got != ErrPassword.Error() {
			t.Errorf("%s with a wrong password: %s", kind, got)
		}
		// One file for both: Java trusts the authority, and the certificate of the key.
		s.TrustStore = s.KeyStore
		if got := names(t, s); len(got) != len(want+" trusts node") || !strings.Contains(got, "trusts ca") || !strings.Contains(got, "trusts node") {
			t.Errorf("%s for both: %s, want %s, and node", kind, got, want)
		}
		for password, want := range map[string]string{
			"wrong": "ssl.keystore.password: is incorrect for the file in ssl.keystore.location; use the password that the store was created with",
			"":      "ssl.keystore.password: is missing: the file in ssl.keystore.location is password-protected; set the password",
		} {
			s.KeyStorePassword = password
			if got := names(t, s); got != want {
				t.Errorf("%s with the password %q: %s, want %s", kind, password, got, want)
			}
		}
	}
	trust := Settings{KeyStore: w.path("keysJKS"), KeyStorePassword: "changeit", TrustStore: w.path("trustJKS")}
	if got := names(t, trust); !strings.HasSuffix(got, "trusts ca") {
		t.Errorf("a JKS trust store without its password: %s", got)
	}
}

// A store may have a key of each kind, for clients that take only one.
func TestTwoKeysInOnePKCS12(t *testing.T) {
	if testing.Short() {
		t.Skip("it starts Java twice")
	}
	w := newWorkshop(t, "keytool")
	for name, algorithm := range map[string]string{"one": "RSA -keysize 2048", "two": "EC -groupname secp256r1"} {
		w.run("keytool -genkeypair -alias " + name + " -dname CN=" + name + " -keystore keys -storepass changeit -storetype PKCS12 -keyalg " + algorithm)
	}
	s := Settings{KeyStore: w.path("keys"), KeyStorePassword: "changeit"}
	if got := names(t, s); got != "one RSA +two ECDSA +" && got != "two ECDSA +one RSA +" {
		t.Error(got)
	}
	if got := w.held("keys", "changeit"); got != "one+ two+" {
		t.Errorf("listed as %s", got)
	}
	s.KeyStorePassword = "wrong"
	if got := names(t, s); !strings.HasPrefix(got, "ssl.keystore.password: is incorrect for the file") {
		t.Error(got)
	}
}

// The keytool of Java 8 encrypts certificates with RC2. Its stores may hold several keys and what is trusted, too.
func TestPKCS12OfJava8(t *testing.T) {
	if testing.Short() {
		t.Skip("it starts Java three times")
	}
	w := newWorkshop(t, "keytool")
	w.write("ca.pem", certstest.New(t, "ca").PEM)
	const keytool = "keytool -J-Dkeystore.pkcs12.legacy -keystore keys -storepass changeit -storetype PKCS12 -noprompt "
	w.run(keytool + "-genkeypair -alias one -dname CN=one -keyalg EC -groupname secp256r1")
	w.run(keytool + "-importcert -alias authority -file ca.pem")
	s := Settings{KeyStore: w.path("keys"), KeyStorePassword: "changeit", TrustStore: w.path("keys"), TrustStorePassword: "changeit"}
	if got, want := names(t, s), "one ECDSA + trusts one trusts ca"; got != want {
		t.Errorf("%s, want %s", got, want)
	}
	w.run(keytool + "-genkeypair -alias two -dname CN=two -keyalg EC -groupname secp256r1")
	if got, want := names(t, Settings{KeyStore: w.path("keys"), KeyStorePassword: "changeit"}), "one ECDSA +two ECDSA +"; got != want {
		t.Errorf("%s, want %s", got, want)
	}
}

func TestJKSWithAPasswordForItsKey(t *testing.T) {
	if testing.Short() {
		t.Skip("it starts Java")
	}
	w := newWorkshop(t, "keytool")
	w.run("keytool -genkeypair -alias node -dname CN=node -keystore keys -storepass changeit -keypass another -storetype JKS -keyalg EC -groupname secp256r1")
	const refused = "ssl.key.password: cannot decrypt the private key node; set the password of the key; the default is the key store password"
	for password, want := range map[string]string{"another": "node ECDSA +", "changeit": refused, "": refused} {
		if got := names(t, Settings{KeyStore: w.path("keys"), KeyStorePassword: "changeit", KeyPassword: password}); got != want {
			t.Errorf("with %q: %s, want %s", password, got, want)
		}
	}
}

func TestJKSWithAnUmlautInItsPassword(t *testing.T) {
	if testing.Short() {
		t.Skip("it starts Java")
	}
	w := newWorkshop(t, "keytool")
	w.write("password", []byte("schlüssel"))
	w.run("keytool -J-Dfile.encoding=UTF-8 -genkeypair -dname CN=node -keystore keys -storepass:file password -keypass:file password -storetype JKS -keyalg EC -groupname secp256r1")
	if got := names(t, Settings{KeyStore: w.path("keys"), KeyStorePassword: "schlüssel"}); got != "node ECDSA +" {
		t.Error(got)
	}
}

// Stores of openssl are read, with keys of both kinds: PKCS12 of today and of before 3.0, and PEM with a key in each form.
func TestStoresOfOpenssl(t *testing.T) {
	for kind, algorithm := range map[string]string{"RSA": "rsa:2048", "ECDSA": "ec -pkeyopt ec_paramgen_curve:P-256"} {
		t.Run(kind, func(t *testing.T) { storesOfOpenssl(t, kind, algorithm) })
	}
}

// issue has openssl write ca.pem, and node.pem and node.key for a new key.
func (w *workshop) issue(algorithm string) {
	w.t.Helper()
	w.run("openssl req -x509 -nodes -subj /CN=ca -keyout ca.key -out ca.pem -newkey ec -pkeyopt ec_paramgen_curve:P-256")
	w.run("openssl req -nodes -subj /CN=node -keyout node.key -out node.csr -newkey " + algorithm)
	w.run("openssl x509 -req -in node.csr -CA ca.pem -CAkey ca.key -set_serial 2 -out node.pem")
}

func (w *workshop) read(name string) []byte {
	w.t.Helper()
	content, err := os.ReadFile(w.path(name))
	if err != nil {
		w.t.Fatal(err)
	}
	return content
}

func storesOfOpenssl(t *testing.T, kind, algorithm string) {
	w := newWorkshop(t, "openssl")
	w.issue(algorithm)
	certificate, node := w.read("node.pem"), "node "+kind+" +"
	w.run("openssl x509 -in ca.pem -addtrust clientAuth -out trusted.pem")
	if got := w.held("trusted.pem", ""); got != "ca" {
		t.Errorf("a trusted certificate: %s", got)
	}
	const export = "openssl pkcs12 -export -passout pass:changeit -in node.pem -inkey node.key -certfile ca.pem -out "
	w.run(export + "modern.p12")
	w.run(export + "legacy.p12 -legacy")
	w.run(export + "rc2-128.p12 -legacy -certpbe PBE-SHA1-RC2-128")
	for _, name := range []string{"modern.p12", "legacy.p12", "rc2-128.p12"} {
		if got := w.held(name, "changeit"); got != "ca node+" {
			t.Errorf("%s: listed as %s", name, got)
		}
		// One file for both: Java trusts the certificate of the key, and not those behind it.
		s := Settings{KeyStore: w.path(name), KeyStorePassword: "changeit", TrustStore: w.path(name), TrustStorePassword: "changeit"}
		if got, want := names(t, s), node+"+ trusts node"; got != want {
			t.Errorf("%s: %s, want %s", name, got, want)
		}
	}
	w.run("openssl pkey -traditional -in node.key -out traditional.key")
	for name, form := range map[string]string{"node.key": "PRIVATE KEY", "traditional.key": strings.TrimSuffix(kind, "DSA") + " PRIVATE KEY"} {
		key := w.read(name)
		if !strings.HasPrefix(string(key), "-----BEGIN "+form) {
			t.Fatalf("%s is no %s", name, form)
		}
		if got := names(t, Settings{KeyStore: w.write("both.pem", append(key, certificate...))}); got != node {
			t.Errorf("%s: %s, want %s", form, got, node)
		}
	}
	for name, cipher := range map[string]string{"aes256": "-v2 aes-256-cbc", "aes128": "-v2 aes-128-cbc -v2prf hmacWithSHA512", "des3": "-v2 des3 -v2prf hmacWithSHA1", "forJava": "-v1 PBE-SHA1-3DES"} {
		w.run("openssl pkcs8 -topk8 -passout pass:changeit -in node.key -out " + name + " " + cipher)
		key := w.read(name)
		s := Settings{KeyStore: w.write("both.pem", append(key, certificate...)), KeyPassword: "changeit", TrustStore: w.path("ca.pem")}
		if got, want := names(t, s), node+" trusts ca"; got != want {
			t.Errorf("%s: %s, want %s", name, got, want)
		}
		if got := w.held("both.pem", ""); got != "node+" {
			t.Errorf("%s: listed as %s", name, got)
		}
		joined := strings.ReplaceAll(string(key), "\n", " ") // as in a file of properties
		if got := names(t, Settings{Key: joined, Chain: string(certificate), KeyPassword: "changeit"}); got != node {
			t.Errorf("%s in a property: %s, want %s", name, got, node)
		}
		s.KeyPassword = "wrong"
		if got, want := names(t, s), "ssl.key.password: cannot decrypt the private key; use the password that the key was encrypted with"; got != want {
			t.Errorf("%s: %s, want %s", name, got, want)
		}
	}
}

// Editors of Windows save a text with a mark, other ends of lines, or in UTF-16. Scripts indent lines, or join them.
func TestStoresFromAnEditor(t *testing.T) {
	w := &workshop{t, t.TempDir()}
	ca := certstest.New(t, "ca")
	node := ca.Server("node")
	plain := strings.ReplaceAll(string(append(node.Key, node.Cert...)), "\n", "\r\n")
	wide := []byte{0xff, 0xfe}
	for _, u := range utf16.Encode([]rune(plain)) {
		wide = append(wide, byte(u), byte(u>>8))
	}
	for name, content := range map[string][]byte{
		"UTF-8": []byte("\ufeff" + plain), "UTF-16": wide,
		"indented": []byte("  " + strings.ReplaceAll(plain, "\n", "\n  ")), "joined": []byte(strings.ReplaceAll(plain, "\r\n", " ")),
	} {
		s := Settings{KeyStore: w.write(name, content), TrustStore: w.write("ca.pem", append([]byte("\ufeff"), ca.PEM...))}
		if got := names(t, s); got != "node ECDSA + trusts ca" {
			t.Errorf("%s: %s", name, got)
		}
	}
}

func TestBundlesHaveTheCertificatesThatKafkaReads(t *testing.T) {
	first, second := string(certstest.New(t, "first").PEM), string(certstest.New(t, "second").PEM)
	commented := func(mark string) string { return mark + strings.ReplaceAll(second, "\n", "\n"+mark) + "\n" }
	for name, c := range map[string]struct {
		bundle string
		want   int // 0 for an error
	}{
		"byte order mark in the middle": {first + "\ufeff" + second + first, 3},
		"byte order mark at the end":    {first + "\ufeff" + second, 2},
		"byte order mark in the line":   {strings.TrimSpace(first) + "\ufeff" + second, 2},
		"label without a line break":    {"# second" + second + first, 2},
		"commented in the middle":       {first + commented("#") + first, 2},
		"commented at the end":          {first + commented("#"), 1},
		"commented with a space":        {first + commented("# "), 1},
		"truncated after a comment":     {first + commented("#") + second[:100], 0},
	} {
		list, err := Entries([]byte(c.bundle), "")
		if len(list) != c.want || (err != nil) != (c.want == 0) {
			t.Errorf("%s: %d certificates, want %d: %v", name, len(list), c.want, err)
		}
	}
}

func TestMistakesWithStores(t *testing.T) {
	w := &workshop{t, t.TempDir()}
	ca := certstest.New(t, "ca")
	node, other := ca.Server("node"), ca.Server("other")
	both := w.write("both.pem", append(node.Key, node.Cert...))
	forClients := ca.Client("client")
	forServers := ca.Issue(&x509.Certificate{Subject: pkix.Name{CommonName: "node"}, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}})
	for _, tt := range []struct {
		s    Settings
		want string
	}{
		{Settings{}, "ssl.keystore.location: is missing: a TLS listener requires a private key and certificate; set it to a PEM, PKCS12 or JKS file"},
		{Settings{KeyStore: w.path("none")}, "ssl.keystore.location: cannot be read: no such file or directory; use a file that this process has permission to read"},
		{Settings{KeyStore: w.write("empty", nil)}, "ssl.keystore.location: the file is empty; copy or generate it again"},
		{Settings{KeyStore: w.write("text", []byte("hello"))}, "ssl.keystore.location: the file is not in PEM, PKCS12 or JKS format; create one with openssl or keytool"},
		{Settings{KeyStore: w.write("mixed.pem", append(other.Key, node.Cert...))}, "ssl.keystore.location: no certificate matches the private key; add the certificate that was issued for the key"},
		{Settings{KeyStore: w.write("cert.pem", node.Cert)}, "ssl.keystore.location: contains no private key; add a PEM block of type PRIVATE KEY or ENCRYPTED PRIVATE KEY"},
		{Settings{KeyStore: w.write("half.pem", append(node.Key, node.Cert[:len(node.Cert)/2]...))}, "ssl.keystore.location: is truncated: the last PEM block has no END line; copy or generate the file again"},
		{Settings{Key: string(node.Key)}, "ssl.keystore.certificate.chain: is required with ssl.keystore.key; set it to the certificate and its intermediate certificates in PEM format"},
		{Settings{KeyStore: both, Key: "x"}, "ssl.keystore.key: ssl.keystore.location is also set; remove one of them"},
		{Settings{KeyStore: w.write("client.pem", append(forClients.Key, forClients.Cert...))}, "ssl.keystore.location: the extended key usage of the certificate lacks serverAuth, so clients reject it; reissue it with serverAuth and clientAuth"},
		{
			Settings{KeyStore: w.write("server.pem", append(forServers.Key, forServers.Cert...)), TrustStore: w.write("ca.pem", ca.PEM), ClientAuth: "required", Nodes: true},
			"ssl.keystore.location: the extended key usage of the certificate lacks clientAuth, so other nodes reject connections from this node; reissue it with serverAuth and clientAuth",
		},
		{Settings{KeyStore: both, ClientAuth: "required"}, "ssl.truststore.location: is missing: ssl.client.auth=required requires the CA that issues client and node certificates; set it to a PEM, PKCS12 or JKS file"},
		{Settings{KeyStore: both, TrustStore: w.write("key.pem", node.Key)}, "ssl.truststore.location: contains no trusted certificate; import the CA certificate with keytool -importcert, or use a PEM file"},
		{Settings{KeyStore: both, Protocols: []string{"TLSv1.1", "TLSv1"}}, "ssl.enabled.protocols: lists no supported protocol; use TLSv1.2, TLSv1.3 or both"},
		{Settings{KeyStore: both, CipherSuites: []string{"TLS_AES_128_GCM_SHA256"}}, "ssl.cipher.suites: lists only some of the TLS 1.3 cipher suites, which cannot be enabled individually; list all of them or none"},
		{Settings{KeyStore: both, CipherSuites: []string{"TLS_RSA_WITH_RC4_128_SHA"}}, "ssl.cipher.suites: lists an unknown or insecure cipher suite; choose from " + suiteNames()},
		{Settings{KeyStore: both, CipherSuites: []string{"TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256"}}, "node ECDSA +"},
	} {
		if got := names(t, tt.s); got != tt.want {
			t.Errorf("got  %s\nwant %s", got, tt.want)
		}
	}
}

func FuzzStores(f *testing.F) {
	for _, seed := range []string{"\xfe\xed\xfe\xed\x00\x00\x00\x02\x00\x00\x00\x01", "0\x82\x01\x00\x02\x01\x03", "-----BEGIN PRIVATE KEY-----\nAA==\n-----END PRIVATE KEY-----"} {
		f.Add([]byte(seed))
	}
	const keyOfJKS = "\xfe\xed\xfe\xed\x00\x00\x00\x02\x00\x00\x00\x01\x00\x00\x00\x01\x00\x01a\x00\x00\x00\x00\x00\x00\x00\x00"
	f.Add([]byte(keyOfJKS + "\xff\xff\xff\xff"))                 // it claims to have 4 GiB
	f.Add([]byte(keyOfJKS + "\x00\x00\x00\x00\xff\xff\xff\xff")) // and as many certificates
	node := certstest.New(f, "ca").Server("node")
	pair := node.Pair(f)
	f.Add(slices.Concat(node.Key, node.Cert))
	for _, e := range []*pkcs12.Encoder{pkcs12.LegacyRC2, pkcs12.LegacyDES, pkcs12.Modern} { // whole ones, so that changes reach what decrypts
		store, err := e.WithIterations(1).Encode(pair.PrivateKey, pair.Leaf, []*x509.Certificate{pair.Leaf}, "x")
		if err != nil {
			f.Fatal(err)
		}
		f.Add(store)
	}
	f.Add(jksOf(1, pair.Leaf.Raw))
	f.Fuzz(func(t *testing.T, store []byte) {
		s := Settings{KeyStorePassword: "x", TrustStorePassword: "x"}
		used := alloctest.Bytes(func() {
			if pairs, err := readKeys(store, &s); err == nil && len(pairs) == 0 {
				t.Error("neither a key nor an error")
			}
			_, _ = readTrusted(store, &s)
			_, _ = trustedOfPKCS12(store, "x")
			_, _ = Entries(store, "x")
		})
		if used > mostMemory {
			t.Errorf("%d MiB for a store of %d bytes", used>>20, len(store))
		}
	})
}
