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
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/client/properties"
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
	settings := func(principal string) []string {
		return []string{
			"bootstrap.servers=" + address, "security.protocol=SASL_PLAINTEXT", "sasl.kerberos.service.name=kafka",
			"sasl.jaas.config=" + realm.LoginModule(principal),
		}
	}

	dir := t.TempDir()
	file := strings.Join(append(settings("mirror"), "kerberos.config.file="+realm.ConfigFile()), "\n")
	check(t, os.WriteFile(filepath.Join(dir, mirrorName+".properties"), []byte(file), 0o600))
	m := &mirrored{t: t, source: source, destination: newCluster(t, latest, 1)}
	m.destination.startChronik("-o", "mirror.source.dir="+dir)
	m.create()
	firstTicketUseless := time.After(ticketLifetime + clockSkew + 5*time.Second) // including the session that it began

	cmd := application(t, "Piped", append([]string{events, "group.id=app", "auto.offset.reset=earliest"}, settings("app")...)...)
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

// The node's IP address stands for a broker without a principal. ListGroups starts with the library's own Metadata request
// to any broker.
func TestKerberosClientSkipsABrokerWithoutAPrincipal(t *testing.T) {
	realm := kdc.Start(t, kdc.Config{})
	realm.Add("kafka/localhost", "mirror")
	ports, err := proctest.FreePorts(2)
	check(t, err)
	const listener = "SASL_PLAINTEXT"
	known, unknown := fmt.Sprint("localhost:", ports[1]), fmt.Sprint("127.0.0.1:", ports[1])
	config := "kerberos.config.file=" + realm.ConfigFile()
	place := proctest.Place{KafkaPort: ports[0], Ports: map[string]int{listener: ports[1]}}
	proctest.Run(t, proctest.Config{Nodes: 1, Listeners: []string{listener}, Places: []proctest.Place{place}, Args: []string{
		"-o", fmt.Sprintf("advertised.listeners=PLAINTEXT://127.0.0.1:%d,%s://%s", ports[0], listener, known),
		"-o", "gssapi.sasl.jaas.config=" + realm.LoginModule("kafka/localhost"), "-o", config,
	}})

	var p properties.Properties
	check(t, p.Options("-X", []string{"security.protocol=" + listener, "sasl.kerberos.keytab=" + realm.Keytab("mirror"), config}))
	security, err := p.Security(nil)
	check(t, err)
	client, err := kgo.NewClient(kgo.SeedBrokers(unknown, known), kgo.SASL(security.Logins...))
	check(t, err)
	defer client.Close()
	for range 8 {
		_, err := kadm.NewClient(client).ListGroups(t.Context())
		check(t, err)
	}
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
