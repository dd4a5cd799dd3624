package source

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// keytabOfA has one AES key of a@R.
const keytabOfA = "\x05\x02" + "\x00\x00\x00\x25" + "\x00\x01" + "\x00\x01R" + "\x00\x01a" +
	"\x00\x00\x00\x01" + "\x00\x00\x00\x00" + "\x01" + "\x00\x11" + "\x00\x100123456789abcdef"

func TestKerberosFailuresAreProblems(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		write := func(name, content string) string {
			path := filepath.Join(dir, name)
			if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
				t.Fatal(err)
			}
			return filepath.ToSlash(path)
		}
		s, _ := running(t, map[string]string{"m": "bootstrap.servers=a:1\nsasl.mechanism=GSSAPI\nsasl.kerberos.keytab=" +
			write("keytab", keytabOfA) + "\nkerberos.config.file=" + write("krb5.conf", "")})
		client := clientOf(t, s, "m")
		client.worked.Store(true)
		wantAfter := func(delay time.Duration, want string) {
			t.Helper()
			time.Sleep(delay)
			clientOf(t, s, "m")
			if got := s.Problems(); (len(got) == 0) != (want == "") || !strings.Contains(fmt.Sprint(got), want) {
				t.Errorf("got %v, want %q", got, want)
			}
		}

		write("keytab", "text")
		wantAfter(checkInterval, "cannot get new Kerberos tickets")
		write("keytab", keytabOfA)
		wantAfter(checkInterval, "")

		authenticate := func(err error) {
			client.kerberos.OnBrokerRead(kgo.BrokerMetadata{Host: "a", Port: 1}, int16(kmsg.SASLAuthenticate), 0, 0, 0, err)
		}
		authenticate(io.EOF)
		wantAfter(checkInterval, "a:1 closed the connection during the Kerberos authentication")
		authenticate(nil)
		wantAfter(checkInterval, "")
		authenticate(io.EOF)
		wantAfter(2*hangUpMemory, "")
	})
}
