package main

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/security/certs/certstest"
)

// hiding has secrets, and all that people and programs can see of a node that has them.
type hiding struct {
	t       *testing.T
	secrets map[string]string // by what they are
	seen    map[string][]byte // by where it was seen
}

// plant makes a secret.
func (h *hiding) plant(what string) string {
	h.secrets[what] = fmt.Sprintf("geheim-%d-%s", len(h.secrets), rand.Text())
	return h.secrets[what]
}

// run calls the program and keeps what it prints.
func (h *hiding) run(env []string, args ...string) error {
	cmd := exec.Command("chronik-server", args...)
	cmd.Env = append(os.Environ(), env...)
	out, err := cmd.CombinedOutput()
	if len(out) == 0 {
		h.t.Errorf("%v prints nothing", args)
	}
	h.seen[fmt.Sprintf("%s, output %d", args[0], len(h.seen))] = out
	return err
}

// check looks for each secret in all that was seen.
func (h *hiding) check() {
	for where, content := range h.seen {
		for what, secret := range h.secrets {
			if at := bytes.Index(content, []byte(secret)); at >= 0 {
				h.t.Errorf("%s shows %s: %s", where, what, content[max(0, at-100):min(len(content), at+len(secret)+20)])
			}
		}
	}
}

// passwords returns a value for each property that is one, so that a node can start with all of them.
func (h *hiding) passwords(ca *certstest.Authority) map[string]string {
	node := ca.Server("node")
	line := func(what string, pem []byte) string { // PEM itself is the secret
		h.secrets[what] = strings.Split(string(pem), "\n")[1]
		return string(pem)
	}
	values := map[string]string{
		"ssl.keystore.key": line("the private key", node.Key), "ssl.keystore.certificate.chain": line("the certificate", node.Cert),
		"ssl.truststore.certificates": line("the authority", ca.PEM), "initial.users": "SCRAM-SHA-256=[name=admin,password=" + h.plant("initial.users") + "]",
		"sasl.jaas.config": `org.apache.kafka.common.security.plain.PlainLoginModule required username="x" password="` + h.plant("sasl.jaas.config") + `";`,
	}
	for _, p := range config.Properties() {
		if p.Sensitive() && values[p.Name] == "" {
			values[p.Name] = h.plant(p.Name)
		}
	}
	values["plain.sasl.jaas.config"] = `org.apache.kafka.common.security.plain.PlainLoginModule required user_root="` + h.plant("a password for PLAIN") + `";`
	return values
}

// provider makes a file with the keys of an identity provider, and a function that signs tokens.
func provider(t *testing.T, file string) (token func(audience string) string) {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	keys, err := json.Marshal(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: key.Public(), KeyID: "1"}}})
	if err != nil {
		t.Fatal(err)
	}
	writeFile(t, file, string(keys))
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: jose.JSONWebKey{Key: key, KeyID: "1"}}, nil)
	if err != nil {
		t.Fatal(err)
	}
	return func(audience string) string {
		now := time.Now().Unix()
		signed, err := signer.Sign(fmt.Appendf(nil, `{"iss":"me","aud":%q,"sub":"carol","iat":%d,"exp":%d}`, audience, now, now+60))
		if err != nil {
			t.Fatal(err)
		}
		text, err := signed.CompactSerialize()
		if err != nil {
			t.Fatal(err)
		}
		return text
	}
}

// serveKeys serves the file with the keys of an identity provider to those with a password, and returns the URL with it. The first request is refused, so that the
// node logs where the keys cannot be fetched.
func (h *hiding) serveKeys(file string) string {
	password := h.plant("the password for the keys")
	var asked atomic.Bool
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, given, _ := r.BasicAuth(); given != password || !asked.Swap(true) {
			http.Error(w, "not now", http.StatusForbidden)
			return
		}
		http.ServeFile(w, r, file)
	}))
	h.t.Cleanup(s.Close)
	return "http://chronik:" + password + "@" + s.Listener.Addr().String()
}

// login connects as a user and reads the configuration of the node, if it is let in.
func (h *hiding) login(port int, m sasl.Mechanism, wrong bool) {
	h.t.Helper()
	opts := []kgo.Opt{kgo.SeedBrokers(fmt.Sprintf("127.0.0.1:%d", port)), kgo.RequestRetries(0)}
	if m != nil {
		opts = append(opts, kgo.SASL(m))
	}
	cl, err := kgo.NewClient(opts...)
	if err != nil {
		h.t.Fatal(err)
	}
	defer cl.Close()
	described, err := kadm.NewClient(cl).DescribeBrokerConfigs(h.t.Context(), 1)
	if (err != nil) != wrong {
		h.t.Errorf("a login at port %d: %v", port, err)
	}
	name := fmt.Sprintf("login %d", len(h.seen))
	h.seen[name+", its error"] = fmt.Append(nil, err)
	text, err := json.Marshal(described)
	if err != nil {
		h.t.Fatal(err)
	}
	h.seen[name+", the configuration"] = text
}

// alter tries to set secrets by requests of clients, and gives a user a password.
func (h *hiding) alter(port int) {
	cl, err := kgo.NewClient(kgo.SeedBrokers(fmt.Sprintf("127.0.0.1:%d", port)))
	if err != nil {
		h.t.Fatal(err)
	}
	defer cl.Close()
	admin := kadm.NewClient(cl)
	for _, p := range config.Properties() {
		if !p.Sensitive() {
			continue
		}
		names := []string{p.Name}
		if strings.HasPrefix(p.Name, "ssl.") {
			names = append(names, "listener.name.ssl."+p.Name)
		}
		for _, name := range names {
			value := h.plant(name + " set by a client")
			for _, broker := range [][]int32{{1}, nil} {
				altered, err := admin.AlterBrokerConfigs(h.t.Context(), []kadm.AlterConfig{{Name: name, Value: &value}}, broker...)
				if err != nil || len(altered) != 1 || altered[0].Err == nil {
					h.t.Errorf("%s can be set by a client: %v %v", name, altered, err)
					continue
				}
				h.seen["the refusal of "+name] = []byte(altered[0].Err.Error() + altered[0].ErrMessage)
			}
		}
	}
	user := kadm.UpsertSCRAM{User: "alice", Mechanism: kadm.ScramSha512, Iterations: 4096, Password: h.plant("a user's password")}
	if altered, err := admin.AlterUserSCRAMs(h.t.Context(), nil, []kadm.UpsertSCRAM{user}); errors.Join(err, altered.Error()) != nil {
		h.t.Errorf("%v %v", err, altered.Error())
	}
}

// Secrets are planted in every property of type password, every credential and token. They are in no log at debug, error, metric, answer, output of
// a command or of a crash, nor in a file of the node.
func TestSecretsStayHidden(t *testing.T) {
	if testing.Short() {
		t.Skip("runs a whole node: not with -short")
	}
	h := &hiding{t, map[string]string{}, map[string][]byte{}}
	ports, dir := freePorts(t), t.TempDir()
	token := provider(t, filepath.Join(dir, "keys.json"))
	values := h.passwords(certstest.New(t, "ca"))
	var file strings.Builder
	for name, value := range map[string]string{
		"listeners":  fmt.Sprintf("PLAINTEXT://127.0.0.1:%d,SASL_PLAINTEXT://127.0.0.1:%d,SSL://127.0.0.1:%d", ports.kafka[0], ports.kafka[1], ports.kafka[2]),
		"admin.addr": fmt.Sprintf("127.0.0.1:%d", ports.kafka[0]+adminPortDistance),
		"raft.addr":  fmt.Sprintf("127.0.0.1:%d", ports.raft[0]),
		"data.dir":   filepath.Join(dir, "data"),
		"log.level":  "debug",
		"connection.failed.authentication.delay.ms": "0",
		"sasl.enabled.mechanisms":                   "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512,OAUTHBEARER",
		"sasl.oauthbearer.jwks.endpoint.url":        h.serveKeys(filepath.Join(dir, "keys.json")),
		"sasl.oauthbearer.expected.issuer":          "me",
		"sasl.oauthbearer.expected.audience":        "chronik",
	} {
		fmt.Fprintf(&file, "%s: %q\n", name, value)
	}
	env, args := []string{"GOTRACEBACK=all"}, []string{"standalone", "--config", filepath.Join(dir, "chronik.yaml")}
	for name, value := range values { // one by the environment, one by a flag, and the others by the file
		switch p := config.Lookup(name); name {
		case "ssl.key.password":
			env = append(env, p.EnvName()+"="+value)
		case "ssl.keystore.password":
			args = append(args, "-o", name+"="+value)
		default:
			fmt.Fprintf(&file, "%s: %q\n", name, value)
		}
	}
	writeFile(t, filepath.Join(dir, "chronik.yaml"), file.String())

	var log bytes.Buffer
	node := exec.Command("chronik-server", args...)
	node.Env, node.Stdout, node.Stderr = append(os.Environ(), env...), &log, &log
	if err := node.Start(); err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- node.Wait() }()
	defer func() {
		_ = node.Process.Kill()
	}()
	awaitPage(t, ports.kafka[0]+adminPortDistance, "/readyz", ended, &log)

	h.alter(ports.kafka[0])
	h.login(ports.kafka[0], nil, false)
	h.login(ports.kafka[1], plain.Auth{User: "root", Pass: h.secrets["a password for PLAIN"]}.AsMechanism(), false)
	h.login(ports.kafka[1], scram.Auth{User: "admin", Pass: h.secrets["initial.users"]}.AsSha256Mechanism(), false)
	h.login(ports.kafka[1], scram.Auth{User: "alice", Pass: h.secrets["a user's password"]}.AsSha512Mechanism(), false)
	h.login(ports.kafka[1], plain.Auth{User: "root", Pass: h.plant("a wrong password")}.AsMechanism(), true)
	h.login(ports.kafka[1], plain.Auth{User: "nobody", Pass: h.plant("a stranger's password")}.AsMechanism(), true)
	for _, audience := range []string{"chronik", "others"} {
		h.secrets["a token for "+audience] = token(audience)
		h.login(ports.kafka[1], oauth.Auth{Token: h.secrets["a token for "+audience]}.AsMechanism(), audience != "chronik")
	}
	h.login(ports.kafka[1], oauth.Auth{Token: h.plant("what is no token")}.AsMechanism(), true)
	for _, page := range []string{"/metrics", "/healthz", "/debug/pprof/cmdline", "/debug/pprof/goroutine?debug=2", "/debug/pprof/heap?debug=1"} {
		h.seen[page] = awaitPage(t, ports.kafka[0]+adminPortDistance, page, ended, &log)
	}
	show := append([]string{"config", "show", "--origin"}, args[1:]...)
	if err := h.run(env, show...); err != nil {
		t.Errorf("config show: %v", err)
	}

	login := []string{"CHRONIK_CLIENT_SASL_USERNAME=root", "CHRONIK_CLIENT_SASL_PASSWORD=" + h.secrets["a password for PLAIN"], "CHRONIK_CLIENT_SECURITY_PROTOCOL=SASL_PLAINTEXT", "CHRONIK_CLIENT_SASL_MECHANISM=PLAIN"}
	if err := h.run(login, "topic", "list", "--log-level", "debug", "-b", fmt.Sprintf("127.0.0.1:%d", ports.kafka[1])); err != nil {
		t.Errorf("topic list: %v", err)
	}

	if err := node.Process.Signal(syscall.SIGQUIT); err != nil { // as a crash prints it
		t.Fatal(err)
	}
	<-ended
	for _, text := range []string{"goroutine ", "level=DEBUG", "cannot fetch JWKS"} {
		if !bytes.Contains(log.Bytes(), []byte(text)) {
			t.Errorf("the log with the stacks of the end lacks %q: %s", text, log.Bytes())
		}
	}
	h.seen["the log with the crash"] = log.Bytes()
	if err := h.run(nil, "dump-log", "--raft", filepath.Join(dir, "data")); err != nil {
		t.Errorf("dump-log: %v", err)
	}
	if err := filepath.WalkDir(filepath.Join(dir, "data"), func(path string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			h.seen[path], err = os.ReadFile(path)
		}
		return err
	}); err != nil {
		t.Fatal(err)
	}
	// Mistakes with secrets are told without them.
	for _, mistake := range []string{
		"ssl.keystore.key=" + h.plant("a key that is none"), "initial.users=" + h.plant("users that are none"), "sasl.jaas.config=" + h.plant("a login that is none"),
		"ssl.keystore.pasword=" + h.plant("a misspelt property"), "sasl.oauthbearer.jwks.endpoint.url=ftp://chronik:" + h.plant("a password in a URL") + "@127.0.0.1/keys",
	} {
		name, _, _ := strings.Cut(mistake, "=")
		err := h.run(env, "standalone", "--config="+filepath.Join(dir, "chronik.yaml"), "-o", "ssl.keystore.password=x", "-o", mistake)
		var exit *exec.ExitError
		if !errors.As(err, &exit) || exit.ExitCode() != 78 {
			t.Errorf("with a wrong %s the start ends with %v", name, err)
		}
	}
	h.check()
	if len(h.secrets) < 30 || len(h.seen) < 40 {
		t.Errorf("%d secrets were looked for in %d places", len(h.secrets), len(h.seen))
	}
}

// awaitPage returns a page of the admin port when it is served with status 200.
func awaitPage(t *testing.T, port int, page string, ended <-chan error, log *bytes.Buffer) []byte {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	for {
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, fmt.Sprintf("http://127.0.0.1:%d%s", port, page), nil)
		if err != nil {
			t.Fatal(err)
		}
		if resp, err := http.DefaultClient.Do(req); err == nil {
			body, err := io.ReadAll(resp.Body)
			resp.Body.Close()
			if err == nil && resp.StatusCode == http.StatusOK {
				return body
			}
		}
		select {
		case err := <-ended:
			t.Fatalf("the node has ended: %v\n%s", err, log)
		case <-ctx.Done():
			t.Fatalf("%s is not served", page)
		case <-time.After(10 * time.Millisecond):
		}
	}
}
