//go:build migration && linux

package migration

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/chronik-stream/chronik/internal/testutil/wait"
	"github.com/chronik-stream/chronik/test/harness/kdc"
	"github.com/chronik-stream/chronik/test/harness/proctest"
)

const (
	ticketLifetime = 20 * time.Second
	clockSkew      = 10 * time.Second
)

// Kafka has a GSSAPI listener, whose clients must reauthenticate every few seconds. A mirror copies it with short-lived
// tickets. Then Chronik imports it under a running Java client.
func TestKerberizedKafka(t *testing.T) {
	realm := kdc.Start(t, kdc.Config{ClockSkew: clockSkew})
	realm.Add("kafka/localhost", "mirror", "app")
	realm.LimitLifetime("mirror", ticketLifetime)
	source, address := startKerberizedKafka(t, realm)
	w := source.workload("")
	w.create(events, 1)
	source.addMirrorUser()
	acls := kadm.NewACLs().Allow("User:app").Topics(events).Groups("app").ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpAll)
	_, err := w.adm.CreateACLs(w.ctx, acls)
	check(t, err)
	properties := func(principal string) []string {
		return []string{
			"bootstrap.servers=" + address, "security.protocol=SASL_PLAINTEXT", "sasl.kerberos.service.name=kafka",
			"sasl.jaas.config=" + realm.LoginModule(principal),
		}
	}

	dir := t.TempDir()
	file := strings.Join(append(properties("mirror"), "kerberos.config.file="+realm.ConfigFile()), "\n")
	check(t, os.WriteFile(filepath.Join(dir, mirrorName+".properties"), []byte(file), 0o600))
	m := &mirrored{t: t, source: source, destination: newCluster(t, latest, 1)}
	m.destination.startChronik("-o", "mirror.source.dir="+dir)
	m.create()
	firstTicketUseless := time.After(ticketLifetime + clockSkew + 5*time.Second) // including the session that it began

	cmd := application(t, "Piped", append([]string{events, "group.id=app", "auto.offset.reset=earliest"}, properties("app")...)...)
	input, err := cmd.StdinPipe()
	check(t, err)
	app := proctest.Start(t, "app", cmd)
	roundTrip(t, app, input, "01")
	<-firstTicketUseless
	roundTrip(t, app, input, "02")
	copies := m.destination.workload("")
	wait.For(t, "the copy of both records", func() error {
		ends, err := copies.adm.ListEndOffsets(w.ctx, events)
		if end := ends[events][0].Offset; end != 2 {
			return fmt.Errorf("end offset %d, error %v", end, err)
		}
		return nil
	})
	if log := source.nodes[0].Log(); strings.Contains(log, "Ticket expired") {
		t.Errorf("Kafka has received an expired ticket:\n%s", log)
	}
	m.destination.stop(syscall.SIGTERM)

	source.offline(source.nodes[0], "check")
	source.stop(syscall.SIGTERM)
	source.startImport()
	roundTrip(t, app, input, "03")
}

// startKerberizedKafka configures Kerberos through variables, which both Kafka and Chronik inherit.
func startKerberizedKafka(t *testing.T, realm *kdc.KDC) (_ *cluster, address string) {
	file := filepath.Join(t.TempDir(), "jaas.conf")
	check(t, os.WriteFile(file, []byte("KafkaServer { "+realm.LoginModule("kafka/localhost")+" };"), 0o600))
	t.Setenv("JAVA_TOOL_OPTIONS", "-Djava.security.auth.login.config="+file+" -Djava.security.krb5.conf="+realm.ConfigFile())
	c := newCluster(t, latest, 1)
	n := c.nodes[0]
	address = strings.Replace(n.SpareAddr, "127.0.0.1", "localhost", 1)
	check(t, n.Configure("sasl.enabled.mechanisms=GSSAPI", "sasl.kerberos.service.name=kafka", "connections.max.reauth.ms=5000",
		fmt.Sprintf("advertised.listeners=PLAINTEXT://%s,SASL://%s", n.Addr, address)))
	c.format()
	c.startKafka()
	return c, address
}

// roundTrip has the Java client produce and consume a record.
func roundTrip(t *testing.T, app *proctest.Process, input io.Writer, hex string) {
	t.Helper()
	_, err := fmt.Fprintln(input, events, "key", hex)
	check(t, err)
	wait.For(t, "record "+hex, func() error {
		if !app.Running() {
			t.Fatal("the client has exited")
		}
		if log := app.Log(); !strings.Contains(log, "consumed "+events+" "+hex) {
			return fmt.Errorf("the client has printed:\n%s", log)
		}
		return nil
	})
}
