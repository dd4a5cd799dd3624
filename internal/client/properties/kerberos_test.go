package properties

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/security/jaas"
)

func TestKerberosOptions(t *testing.T) {
	const module = "sasl.jaas.config=" + jaas.Kerberos + " required "
	for content, want := range map[string]string{
		"sasl.mechanism=GSSAPI": "kafka,,,/env/cache,/env/conf",
		module + `useKeyTab=true keyTab="/k" principal="a@R" serviceName="s";`:            "s,a@R,/k,/env/cache,/env/conf",
		module + `useTicketCache=true ticketCache="/c" keyTab="/unused" principal="a@R";`: "kafka,a@R,,/c,/env/conf",
		module + `useTicketCache=true useKeyTab=true;`:                                    "kafka,,,/env/cache,/env/conf",
		module + `useTicketCache=true useKeyTab=true keyTab="/k";`:                        "kafka,,,/env/cache,/env/conf",
		module + `useTicketCache=true useKeyTab=true keyTab="/k" principal=a;`:            "kafka,a,/k,/env/cache,/env/conf",
		module + `useKeyTab=true;`:                                                        "kafka,,,/env/cache,/env/conf",
		"sasl.kerberos.keytab=/k\nsasl.kerberos.principal=a\nkerberos.config.file=/conf":  "kafka,a,/k,/env/cache,/conf",
		"sasl.kerberos.service.name=s\nsasl.kerberos.principal=kafkaclient":               "s,,,/env/cache,/env/conf",
	} {
		p := &Properties{}
		if err := p.File("--command-config", file(t, content), []string{"KRB5CCNAME=/env/cache", "KRB5_CONFIG=/env/conf"}); err != nil {
			t.Fatal(err)
		}
		a, err := p.account()
		if err != nil {
			t.Fatal(err)
		}
		o := p.kerberosOptions(a)
		got := strings.Join([]string{o.Service, o.Principal, o.Keytab, o.TicketCache, o.ConfigFiles}, ",")
		if got != want || a.mechanisms[0] != ByKerberos {
			t.Errorf("%q: %s with %v, want %s", content, got, a.mechanisms, want)
		}
		if hasBoth := o.Keytab != "" && strings.Contains(content, "useTicketCache"); o.MayUseCache != hasBoth {
			t.Errorf("%q: may use the cache: %t", content, o.MayUseCache)
		}
	}
}

func TestLoginModuleWithoutAPathUsesJavasKeytab(t *testing.T) {
	home, existing := t.TempDir(), file(t, "not a keytab")
	t.Setenv("HOME", home)
	for setting, want := range map[string]string{
		"":                                    filepath.Join(home, "krb5.keytab"),
		"default_keytab_name = FILE:/missing": "/missing",
		"default_keytab_name = /missing FILE:" + existing + " /other": existing + " is corrupt",
	} {
		for _, cache := range []string{"", `useTicketCache=true ticketCache="/none"`} {
			_, err := securityOf(t, "security.protocol=SASL_PLAINTEXT\nkerberos.config.file="+file(t, "[libdefaults]\n"+setting)+
				"\nsasl.jaas.config="+jaas.Kerberos+" required useKeyTab=true principal=alice "+cache+";")
			if !strings.Contains(fmt.Sprint(err), want) {
				t.Errorf("%q, %q: got %v, want %q", setting, cache, err, want)
			}
		}
	}
}

func TestTheLastSourceSelectsThePrincipal(t *testing.T) {
	const module = "sasl.jaas.config=" + jaas.Kerberos + " required "
	java := []string{module + `useKeyTab=true keyTab="/j" principal=java;`}
	librdkafka := []string{"sasl.kerberos.keytab=/c", "sasl.kerberos.principal=c"}
	for _, c := range []struct {
		earlier, later []string
		want           string
	}{
		{java, librdkafka, "c,/c"},
		{java, librdkafka[1:], "c,/j"},
		{librdkafka, java, "java,/j"},
		{nil, slices.Concat(java, librdkafka), "java,/j"},
		{librdkafka, []string{module + "useTicketCache=true;"}, ","},
	} {
		p := options(t, c.earlier, c.later)
		a, err := p.account()
		if err != nil {
			t.Fatal(err)
		}
		if o := p.kerberosOptions(a); o.Principal+","+o.Keytab != c.want {
			t.Errorf("%+v: got %s with keytab %s", c, o.Principal, o.Keytab)
		}
	}
}

// options returns the properties of several sources, in rising precedence.
func options(t *testing.T, sources ...[]string) *Properties {
	p := &Properties{}
	for _, source := range sources {
		if err := p.Options("-X", source); err != nil {
			t.Fatal(err)
		}
	}
	return p
}

func TestAUserNameDoesNotSelectTheTicketCache(t *testing.T) {
	mechanism, user := []string{"sasl.mechanism=GSSAPI", "kerberos.config.file=/missing"}, []string{"sasl.username=carol"}
	for p, want := range map[*Properties]string{
		options(t, mechanism, user):                "does not select the principal",
		options(t, user, mechanism):                "cannot read the Kerberos configuration",
		options(t, slices.Concat(mechanism, user)): "cannot read the Kerberos configuration",
	} {
		if _, err := p.Security(noTerminal); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestKerberosAndPasswords(t *testing.T) {
	s, err := securityOf(t, "sasl.kerberos.service.name=kafka\nsasl.username=alice\nsasl.password=secret")
	if err != nil || s.Logins[0].Name() != byScram256 {
		t.Errorf("a user name must select SCRAM: %v, %v", s, err)
	}

	p := &Properties{}
	if err := p.Options("-X", []string{"sasl.mechanism=GSSAPI", "basic.auth.credentials.source=SASL_INHERIT"}); err != nil {
		t.Fatal(err)
	}
	// The console would otherwise accept any password, and act as the principal.
	if _, err := p.SecurityOf("alice", "guess"); !strings.Contains(fmt.Sprint(err), "does not authenticate users by password") {
		t.Errorf("sign-in: %v", err)
	}
	if _, err := p.RegistryCredentials(noTerminal); !strings.Contains(fmt.Sprint(err), "cannot pass Kerberos credentials") {
		t.Errorf("registry: %v", err)
	}
}
