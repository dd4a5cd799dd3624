package clients

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	krbclient "github.com/jcmturner/gokrb5/v8/client"
	krbconfig "github.com/jcmturner/gokrb5/v8/config"
	"github.com/jcmturner/gokrb5/v8/keytab"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/kerberos"

	"github.com/chronik-stream/chronik/internal/security/certs/certstest"
	"github.com/chronik-stream/chronik/internal/testutil/wait"
	"github.com/chronik-stream/chronik/test/harness/kafka"
	"github.com/chronik-stream/chronik/test/harness/kdc"
	"github.com/chronik-stream/chronik/test/harness/proctest"
)

const (
	servicePrincipal = "kafka/localhost"
	renewingListener = "RENEWING" // has SASL_SSL, and sessions of two seconds
)

// kerberized is a node with GSSAPI and ACLs, and its KDC. The principal Alice may use all topics and groups.
type kerberized struct {
	ctx     context.Context
	kdc     *kdc.KDC
	cluster *proctest.Cluster
	trust   *keys
}

// startKerberized sets the environment of the test process, from which kcat and Java learn about the realm.
func startKerberized(t *testing.T, enctype string) *kerberized {
	ca := certstest.New(t, "ca")
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Minute) // for all subtests, which run in sequence
	t.Cleanup(cancel)
	k := &kerberized{ctx: ctx, kdc: kdc.Start(t, kdc.Config{Enctype: enctype}), trust: newKeys(t, ca, "")}
	k.kdc.Add(servicePrincipal, "Alice")
	for _, variable := range append(k.kdc.Kinit("Alice"), "JAVA_TOOL_OPTIONS=-Djava.security.krb5.conf="+k.kdc.ConfigFile()) {
		name, value, _ := strings.Cut(variable, "=")
		t.Setenv(name, value)
	}

	listeners := []string{"SASL_PLAINTEXT", "SASL_SSL", renewingListener}
	ports, err := proctest.FreePorts(1 + len(listeners))
	if err != nil {
		t.Fatal(err)
	}
	place := proctest.Place{KafkaPort: ports[0], Ports: map[string]int{}}
	advertised := fmt.Sprint("advertised.listeners=PLAINTEXT://127.0.0.1:", ports[0])
	for i, name := range listeners {
		place.Ports[name] = ports[1+i]
		advertised += fmt.Sprintf(",%s://localhost:%d", name, ports[1+i])
	}
	k.cluster = proctest.Run(t, proctest.Config{Nodes: 1, Listeners: listeners, Places: []proctest.Place{place}, Args: append(serverKeys(t, ca),
		"-o", advertised, "-o", "listener.security.protocol.map=RENEWING:SASL_SSL",
		"-o", "listener.name.renewing.connections.max.reauth.ms=2000",
		"-o", "gssapi.sasl.jaas.config="+k.kdc.LoginModule(servicePrincipal),
		"-o", "sasl.kerberos.principal.to.local.rules=RULE:[1:$1]/L",
		"-o", "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "-o", "super.users=User:ANONYMOUS",
		"-o", "group.initial.rebalance.delay.ms=0", "-o", "offsets.topic.num.partitions=1",
	)})
	k.administer(t, "acl", "create", "--allow", "alice", "--producer", "--consumer", "--topic", "*", "--group", "*")
	return k
}

func (k *kerberized) address(listener string) string {
	return fmt.Sprint("localhost:", k.cluster.Nodes[0].Ports[listener])
}

// command runs chronik-server, and includes its output in the error.
func (k *kerberized) command(address string, args ...string) error {
	bin, err := proctest.Binary()
	if err != nil {
		return err
	}
	if out, err := exec.CommandContext(k.ctx, bin, append(args, "-b", address)...).CombinedOutput(); err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	return nil
}

func (k *kerberized) administer(t *testing.T, args ...string) {
	t.Helper()
	if err := k.command(k.cluster.Bootstrap()[0], args...); err != nil {
		t.Fatal(err)
	}
}

func (k *kerberized) awaitLog(t *testing.T, text string) {
	t.Helper()
	wait.For(t, "a log line with "+text, func() error {
		if !strings.Contains(k.cluster.Nodes[0].Log(), text) {
			return errors.New("not logged")
		}
		return nil
	})
}

// mechanism returns franz-go's GSSAPI, with an empty ticket cache.
func (k *kerberized) mechanism(t *testing.T, principal, service string) sasl.Mechanism {
	config, configErr := krbconfig.Load(k.kdc.ConfigFile())
	keys, keytabErr := keytab.Load(k.kdc.Keytab(principal))
	if err := errors.Join(configErr, keytabErr); err != nil {
		t.Fatal(err)
	}
	client := krbclient.NewWithKeytab(principal, kdc.Realm, keys, config)
	t.Cleanup(client.Destroy)
	if err := client.Login(); err != nil {
		t.Fatal(err)
	}
	return kerberos.Auth{Client: client, Service: service}.AsMechanism()
}

// connect opens one connection without TLS, and sends a request.
func (k *kerberized) connect(m sasl.Mechanism) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(k.address("SASL_PLAINTEXT")), kgo.SASL(m), kgo.RequestRetries(0))
	if err != nil {
		return err
	}
	defer client.Close()
	return client.Ping(k.ctx)
}

// client returns a client of Alice.
func (k *kerberized) client(t *testing.T, family, listener string) testClient {
	l := login{mechanism: "GSSAPI", keys: k.trust}
	if listener == "SASL_PLAINTEXT" {
		l.keys = nil
	}
	switch family {
	case "java":
		settings := javaLogin(login{keys: l.keys})[1:] // only the trust store
		return startJava(t, kafka.Server, []string{k.address(listener)}, append(settings,
			"security.protocol="+l.protocol(), "sasl.kerberos.service.name=kafka", "sasl.jaas.config="+k.kdc.LoginModule("Alice"))...)
	case "kcat":
		c := &kcat{bootstrap: k.address(listener)}
		c.as(login{keys: l.keys})
		// kcat uses the ticket cache instead of running kinit.
		c.secure = append(c.secure, "-X", "security.protocol="+l.protocol(), "-X", "sasl.kerberos.min.time.before.relogin=0")
		return c
	}
	c := &franz{bootstrap: []string{k.address(listener)}, secure: []kgo.Opt{kgo.SASL(k.mechanism(t, "Alice", "kafka"))}}
	if l.keys != nil {
		c.secure = append(c.secure, kgo.DialTLSConfig(l.keys.config))
	}
	return c
}
