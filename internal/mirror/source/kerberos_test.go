package source

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/client/properties"
	"github.com/chronik-stream/chronik/internal/testutil/wait"
)

// keytabOfA has one AES key of a@R.
const keytabOfA = "\x05\x02" + "\x00\x00\x00\x25" + "\x00\x01" + "\x00\x01R" + "\x00\x01a" +
	"\x00\x00\x00\x01" + "\x00\x00\x00\x00" + "\x01" + "\x00\x11" + "\x00\x100123456789abcdef"

// fileWriter returns a function that writes a file in a temporary directory, and returns its path.
func fileWriter(t *testing.T) func(name, content string) string {
	dir := t.TempDir()
	return func(name, content string) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		return filepath.ToSlash(path)
	}
}

// kerberized returns the client of a source that requests a ticket. realm is the realm's entry in krb5.conf.
func kerberized(t *testing.T, realm string) (*Sources, *Client) {
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cluster.Close)
	cluster.ControlKey(int16(kmsg.SASLHandshake), func(req kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		return req.ResponseKind(), nil, true
	})
	write := fileWriter(t)
	krb5 := fmt.Sprintf("[libdefaults]\ndns_lookup_kdc = false\ndns_lookup_realm = false\n[realms]\nR = {\n%s\n}\n", realm)
	s, _ := running(t, map[string]string{"m": "bootstrap.servers=" + cluster.ListenAddrs()[0] + "\nsasl.mechanism=GSSAPI\nsasl.kerberos.keytab=" +
		write("keytab", keytabOfA) + "\nkerberos.config.file=" + write("krb5.conf", krb5)})
	s.o.Dial = new(net.Dialer).DialContext
	return s, clientOf(t, s, "m")
}

func TestSilentKDCIsNotBlamedOnTheSource(t *testing.T) {
	kdc, err := net.Listen("tcp", "127.0.0.1:0") // it never accepts a connection
	if err != nil {
		t.Fatal(err)
	}
	defer kdc.Close()
	s, client := kerberized(t, "kdc = "+kdc.Addr().String())

	const want = "the KDC has not responded"
	wait.For(t, "an error that names the KDC", func() error {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := client.ClusterID(ctx)
		if problems := s.Problems("m"); !strings.Contains(fmt.Sprint(err), want) || !strings.Contains(fmt.Sprint(problems), want) {
			return fmt.Errorf("got the problems %v and the error %w", problems, err)
		}
		return nil
	})
	for _, req := range []kmsg.Request{kmsg.NewPtrMetadataRequest(), kmsg.NewPtrDescribeClusterRequest()} {
		wait.For(t, "an error of another request that names the KDC", func() error {
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
			defer cancel()
			_, err := client.Request(ctx, req)
			if text := fmt.Sprint(Explain(err)); !strings.Contains(text, want) || strings.Contains(text, checkNetwork) {
				return fmt.Errorf("got %s", text)
			}
			return nil
		})
	}
}

func TestKerberosFailuresAreProblems(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		write := fileWriter(t)
		s, _ := running(t, map[string]string{"m": "bootstrap.servers=a:1\nsasl.mechanism=GSSAPI\nsasl.kerberos.keytab=" +
			write("keytab", keytabOfA) + "\nkerberos.config.file=" + write("krb5.conf", "")})
		client := clientOf(t, s, "m")
		client.worked.Store(true)
		wantAfter := func(delay time.Duration, want string) {
			t.Helper()
			time.Sleep(delay)
			clientOf(t, s, "m")
			if got := s.Problems("m"); (len(got) == 0) != (want == "") || !strings.Contains(fmt.Sprint(got), want) {
				t.Errorf("got %v, want %q", got, want)
			}
		}

		write("keytab", "text")
		wantAfter(checkInterval, "cannot get new Kerberos tickets")
		write("keytab", keytabOfA)
		wantAfter(checkInterval, "")

		read := func(key kmsg.Key, err error) {
			client.kerberos.OnBrokerRead(kgo.BrokerMetadata{Host: "a", Port: 1}, int16(key), 0, 0, 0, err)
		}
		authenticate := func(err error) { read(kmsg.SASLAuthenticate, err) }
		authenticate(io.EOF)
		read(kmsg.Fetch, nil)
		wantAfter(checkInterval, "a:1 closed the connection during the Kerberos authentication")
		authenticate(nil)
		wantAfter(checkInterval, "")
		authenticate(io.EOF)
		wantAfter(2*hangUpMemory, "")

		authenticate(nil)
		read(kmsg.Fetch, io.EOF)
		read(kmsg.Metadata, io.EOF)
		wantAfter(checkInterval, "") // the broker may have shut down
		authenticate(nil)
		read(kmsg.Metadata, io.EOF)
		wantAfter(checkInterval, "sasl.kerberos.principal.to.local.rules")
		read(kmsg.Metadata, nil)
		wantAfter(checkInterval, "")
	})
}

func TestAnotherPrincipalReplacesTheClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		write := fileWriter(t)
		s, _ := running(t, map[string]string{"m": "bootstrap.servers=a:1\nsasl.mechanism=GSSAPI\nsasl.kerberos.keytab=" +
			write("keytab", keytabOfA) + "\nkerberos.config.file=" + write("krb5.conf", "")})
		first := clientOf(t, s, "m")

		write("keytab", strings.Replace(keytabOfA, "0123", "3210", 1))
		if clientOf(t, s, "m") != first {
			t.Error("a new key has replaced the client")
		}
		write("keytab", strings.Replace(keytabOfA, "\x01a", "\x01b", 1))
		if second := clientOf(t, s, "m"); second == first || !closed(first) || clientOf(t, s, "m") != second {
			t.Error("another principal has not replaced the client exactly once")
		}
	})
}

func TestRejectedTicketDoesNotBlameTheMirrorsCredentials(t *testing.T) {
	for want, cause := range map[string]error{checkKeytab: &properties.RejectedTicketError{}, "check the credentials": kerr.SaslAuthenticationFailed} {
		err := Explain(Explain(cause))
		if strings.Count(err.Error(), want) != 1 || !NotConnected(err) {
			t.Errorf("got %v, want %q once", err, want)
		}
	}
}
