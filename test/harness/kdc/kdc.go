// Package kdc runs MIT's Kerberos KDC on loopback for a test. It uses neither DNS nor the machine's Kerberos files.
//
// It needs krb5kdc, kdb5_util, kadmin.local and kinit on the PATH; see unpack_kerberos in .ci/install.sh.
package kdc

import (
	"cmp"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/testutil/wait"
	"github.com/chronik-stream/chronik/test/harness/proctest"
)

// Realm is the KDC's realm, and the default realm in its krb5.conf.
const Realm = "CHRONIK.TEST"

// Enctypes are the encryption types that Chronik supports.
var Enctypes = []string{
	"aes256-cts-hmac-sha1-96", "aes128-cts-hmac-sha1-96", "aes256-cts-hmac-sha384-192", "aes128-cts-hmac-sha256-128",
}

// Config describes a realm.
type Config struct {
	Enctype   string        // of all keys, including session keys; the default is the first of Enctypes
	ClockSkew time.Duration // the default is 5 minutes
}

// KDC is a running KDC. It stops when the test ends.
type KDC struct {
	t       testing.TB
	dir     string
	address string
}

const clientConfig = `[libdefaults]
default_realm = %[1]s
default_tkt_enctypes = %[3]s
default_tgs_enctypes = %[3]s
permitted_enctypes = %[3]s
clockskew = %[4]d
udp_preference_limit = 1
dns_lookup_kdc = false
dns_lookup_realm = false
dns_canonicalize_hostname = false
rdns = false
qualify_shortname = ""
[realms]
%[1]s = {
kdc = %[2]s
}
`

// The KDC serves only TCP, because proctest reserves a port by binding it for UDP.
const serverConfig = `[kdcdefaults]
kdc_listen = ""
kdc_tcp_listen = %[2]s
[realms]
%[1]s = {
database_name = %[4]s/principals
key_stash_file = %[4]s/stash
master_key_type = %[3]s
supported_enctypes = %[3]s:normal
}
[dbmodules]
db_module_dir = %[5]s
[logging]
default = STDERR
`

// Start creates a realm without users, and starts its KDC.
func Start(t testing.TB, c Config) *KDC {
	t.Helper()
	k := &KDC{t: t, dir: t.TempDir()}
	ports, err := proctest.FreePorts(1)
	k.check(err)
	address, enctype := fmt.Sprint("127.0.0.1:", ports[0]), cmp.Or(c.Enctype, Enctypes[0])
	k.address = address
	skew := cmp.Or(c.ClockSkew, 5*time.Minute) / time.Second
	k.check(os.WriteFile(k.ConfigFile(), fmt.Appendf(nil, clientConfig, Realm, address, enctype, skew), 0o600))
	server := fmt.Appendf(nil, serverConfig, Realm, address, enctype, k.dir, k.pluginDir())
	k.check(os.WriteFile(filepath.Join(k.dir, "kdc.conf"), server, 0o600))
	k.run("kdb5_util", "create", "-s", "-P", "master password")
	proctest.Start(t, "krb5kdc", k.command("krb5kdc", "-n"))
	wait.For(t, "the KDC", func() error {
		conn, err := net.Dial("tcp", address)
		if err == nil {
			conn.Close()
		}
		return err
	})
	return k
}

// pluginDir finds the database plugin relative to krb5kdc, which may be unpacked instead of installed.
func (k *KDC) pluginDir() string {
	program, err := exec.LookPath("krb5kdc")
	k.check(err)
	dirs, _ := filepath.Glob(filepath.Join(program, "../../lib/*/krb5/plugins/kdb"))
	if len(dirs) == 0 {
		k.t.Fatal("found no database plugin for ", program)
	}
	return dirs[0]
}

// SlowConfigFile returns a krb5.conf with which each request reaches the KDC after a delay.
func (k *KDC) SlowConfigFile(delay time.Duration) string {
	relay, err := net.Listen("tcp", "127.0.0.1:0")
	k.check(err)
	k.t.Cleanup(func() { relay.Close() })
	go func() {
		for conn, err := relay.Accept(); err == nil; conn, err = relay.Accept() {
			time.AfterFunc(delay, func() { k.forward(conn) })
		}
	}()
	config, err := os.ReadFile(k.ConfigFile())
	k.check(err)
	path := k.ConfigFile() + ".slow"
	k.check(os.WriteFile(path, []byte(strings.ReplaceAll(string(config), k.address, relay.Addr().String())), 0o600))
	return path
}

// forward ignores errors, which the client reports.
func (k *KDC) forward(client net.Conn) {
	defer client.Close()
	server, err := net.Dial("tcp", k.address)
	if err != nil {
		return
	}
	defer server.Close()
	go func() { _, _ = io.Copy(client, server) }()
	_, _ = io.Copy(server, client)
}

// ConfigFile returns the path of the realm's krb5.conf.
func (k *KDC) ConfigFile() string { return filepath.Join(k.dir, "krb5.conf") }

// Keytab returns the path of a principal's keytab.
func (k *KDC) Keytab(principal string) string {
	return filepath.Join(k.dir, strings.ReplaceAll(principal, "/", "_")+".keytab")
}

// Add creates principals and their keytabs.
func (k *KDC) Add(principals ...string) {
	k.t.Helper()
	for _, principal := range principals {
		k.run("kadmin.local", "addprinc", "-randkey", "+requires_preauth", principal)
		k.Rotate(principal)
	}
}

// Rotate gives a principal a new key, and appends it to the keytab.
func (k *KDC) Rotate(principal string) {
	k.t.Helper()
	k.run("kadmin.local", "ktadd", "-k", k.Keytab(principal), principal)
}

// Replace gives a principal a new key, and removes its other keys from the keytab.
func (k *KDC) Replace(principal string) {
	k.t.Helper()
	k.check(os.Remove(k.Keytab(principal)))
	k.Rotate(principal)
}

// CacheTicket adds a ticket for a service to the cache that Kinit has filled.
func (k *KDC) CacheTicket(principal, service string) {
	k.t.Helper()
	k.run("kvno", "-c", k.cache(principal), service)
}

func (k *KDC) cache(principal string) string { return "FILE:" + k.Keytab(principal) + ".cache" }

// ReadKeytab returns the content of a principal's keytab.
func (k *KDC) ReadKeytab(principal string) []byte {
	content, err := os.ReadFile(k.Keytab(principal))
	k.check(err)
	return content
}

// LimitLifetime shortens the tickets of a principal.
func (k *KDC) LimitLifetime(principal string, lifetime time.Duration) {
	k.t.Helper()
	k.run("kadmin.local", "modprinc", "-maxlife", fmt.Sprint(int(lifetime.Seconds()), " seconds"), principal)
}

// LoginModule returns the sasl.jaas.config of a principal, for a broker or a client.
func (k *KDC) LoginModule(principal string) string {
	return fmt.Sprintf("com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true storeKey=true keyTab=%q principal=%q;",
		k.Keytab(principal), principal+"@"+Realm)
}

// Kinit fills a ticket cache, and returns the environment variables with which a client uses it.
func (k *KDC) Kinit(principal string) []string {
	k.t.Helper()
	cache := k.cache(principal)
	k.run("kinit", "-k", "-t", k.Keytab(principal), "-c", cache, principal)
	return []string{"KRB5_CONFIG=" + k.ConfigFile(), "KRB5CCNAME=" + cache}
}

func (k *KDC) command(program string, args ...string) *exec.Cmd {
	cmd := exec.Command(program, args...)
	cmd.Env = append(os.Environ(), "KRB5_CONFIG="+k.ConfigFile(), "KRB5_KDC_PROFILE="+filepath.Join(k.dir, "kdc.conf"))
	return cmd
}

func (k *KDC) run(program string, args ...string) {
	k.t.Helper()
	if out, err := k.command(program, args...).CombinedOutput(); err != nil {
		k.t.Fatalf("%s %q: %v\n%s", program, args, err, out)
	}
}

func (k *KDC) check(err error) {
	k.t.Helper()
	if err != nil {
		k.t.Fatal(err)
	}
}
