package console

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/chronik-stream/chronik/test/harness/proctest"
)

func (w world) permissions(t *testing.T, admin user) {
	const password = "shop-9d2e-secret"
	w.createTopic(t, "shop.carts", 1, kgo.StringRecord("one cart"))
	w.createTopic(t, "salaries", 1, kgo.StringRecord("confidential"))
	w.commit(t, "payroll", "salaries", 0)

	admin.open("/users")
	admin.click("Create user")
	admin.submit("name", "shop", "password", password)
	admin.sees("shop SCRAM-SHA-256 SCRAM-SHA-512")
	admin.inspect("users")
	admin.click("ACLs")
	for _, operation := range []string{"Read", "Create"} {
		admin.click("Create ACL")
		admin.submit("user", "shop", "operation", strings.ToUpper(operation), "pattern", "PREFIXED", "name", "shop.")
		admin.sees("User:shop Allow " + operation + " Topic shop. prefix")
	}
	admin.submit("user", "shop", "name", "salaries")
	admin.sees("Denied:")
	admin.submit("name", "shop.carts")
	admin.sees("Allowed:")
	admin.inspect("acls")

	// The configured credentials must not leak to a user who signs in.
	served := startConsole(t, w.BootstrapOf("SASL_PLAINTEXT"), "--sign-in", "--log-level", "debug",
		"-X", "sasl.username=admin", "-X", "sasl.password="+adminPassword)
	shop := user{t, admin.tab, served.base}
	shop.open("/")
	shop.submit("user", "admin", "password", password)
	shop.sees("Wrong password or unknown user")
	shop.inspect("sign-in")
	shop.signIn("shop", password)
	actAsShop(shop)

	logs := func() string { return w.Nodes[0].Log() + w.Nodes[1].Log() + w.Nodes[2].Log() + served.log() }
	for _, line := range []string{`accepted .*"create topic" on=shop.new user=shop`, `refused .*shop.carts.* user=shop`} {
		eventually(t, "the audit line "+line, func() bool { return regexp.MustCompile(line).MatchString(logs()) })
	}
	if strings.Contains(logs(), password) || strings.Contains(logs(), adminPassword) {
		t.Error("a log contains a password")
	}
	if topics := must(w.admin.ListTopics(t.Context())); !topics.Has("shop.carts") || !topics.Has("shop.new") {
		t.Errorf("topics %q", topics.Names())
	}

	admin.open("/acls")
	admin.clickIn("Read", "Delete")
	admin.submit("confirm", "shop")
	eventually(t, "one ACL", func() bool {
		return w.run(t, "", "acl", "list", "--format", "name") == "--allow shop --operation create --topic shop. --prefix\n"
	})
	admin.open("/users")
	admin.clickIn("shop", "Change password")
	admin.submit("password", "another")
	admin.submit("confirm", "shop")
	admin.sees("Set the password of shop")
	changed := w.client(t, kgo.SeedBrokers(w.BootstrapOf("SASL_PLAINTEXT")...), kgo.SASL(scram.Auth{User: "shop", Pass: "another"}.AsSha256Mechanism()))
	eventually(t, "the new password", func() bool { return changed.Ping(t.Context()) == nil })
	admin.clickIn("shop", "Delete")
	admin.submit("confirm", "shop")
	eventually(t, "one user", func() bool { return len(must(w.admin.DescribeUserSCRAMs(t.Context()))) == 1 })
}

func actAsShop(u user) {
	u.sees("that your ACLs allow", "shop.carts")
	u.misses("salaries")
	u.inspect("overview-restricted")
	u.open("/groups")
	u.sees("No groups")
	for _, page := range []string{
		"/topics/salaries", "/topics/salaries/export", "/topics/salaries/record?partition=0&offset=0", "/group?id=payroll", "/users", "/acls", "/quotas",
	} {
		u.open(page)
		u.sees("Not allowed")
	}
	u.inspect("denied")
	u.open("/topics/shop.carts")
	u.sees("one cart")
	u.click("Delete")
	u.submit("confirm", "shop.carts")
	u.sees("TOPIC_AUTHORIZATION_FAILED")
	u.open("/topics")
	u.click("Create topic")
	u.submit("name", "shop.new", "replicas", "3")
	u.sees("Created topic")
	u.click("Sign out")
	u.sees("Use your Kafka credentials")
}

func (w world) token(t *testing.T, u user) {
	served := startConsole(t, w.Bootstrap(), "--read-only")
	u.base = served.base
	u.open("/")
	u.sees("Open the link from your terminal")
	u.inspect("token")
	u.do(chromedp.Navigate(served.entry))
	u.await(`location.search === "" && document.cookie === ""`)
	u.click("Topics")
	u.sees("read-only", "Internal topics")
	u.misses("Create topic")
	u.await(`fetch("topics?name=new", {method: "POST"}).then(r => r.status === 403)`)
	u.await(`(document.head.append(Object.assign(document.createElement("script"), {text: "window.ran = true"})), !window.ran)`)
	check(t, served.Process.Signal(os.Interrupt))
	check(t, served.Wait())

	out, err := w.command(t, "console", "--listen", "0.0.0.0:0").CombinedOutput()
	if err == nil || !strings.Contains(string(out), "add --allow-anonymous") {
		t.Errorf("a public console without authentication: %v: %s", err, out)
	}
}

func TestServesTLSWhileTheClusterIsDown(t *testing.T) {
	dir, bin := t.TempDir(), must(proctest.Binary())
	must(exec.Command(bin, "cert", "ca", "--dir", dir).Output())
	must(exec.Command(bin, "cert", "node", "--id", "1", "--host", "127.0.0.1", "--dir", dir).Output())
	down := fmt.Sprintf("127.0.0.1:%d", must(proctest.FreePorts(1))[0])
	served := startConsole(t, []string{down}, "--allow-anonymous", "--tls-cert", filepath.Join(dir, "node-1.pem"))
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(must(os.ReadFile(filepath.Join(dir, "ca.pem"))))
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}}
	for page, want := range map[string]string{"/healthz": "ok", "/": "Cannot reach Kafka"} {
		if body := get(client, served.base+page); !strings.HasPrefix(served.base, "https:") || !strings.Contains(body, want) {
			t.Errorf("%s%s: %s", served.base, page, body)
		}
	}
}

func get(client *http.Client, address string) string {
	resp := must(client.Get(address))
	defer resp.Body.Close()
	return string(must(io.ReadAll(resp.Body)))
}
