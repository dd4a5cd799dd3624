package translate

import (
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/kafkadata"
	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
)

func TestTheRaftPortMustNotUseAReplacedStore(t *testing.T) {
	const (
		node = "node.id=1\nprocess.roles=broker,controller\ncontroller.quorum.voters=1@a:9093,2@b:9093\ncontroller.listener.names=CTL\n" +
			"listeners=IN://a:9092,OUT://a:9094,CTL://a:9093\ninter.broker.listener.name=IN\nssl.keystore.location=/old\nssl.truststore.location=/old\n" +
			"listener.security.protocol.map=IN:SSL,OUT:SSL,"
		tls, plaintext = "CTL:SSL\n", "CTL:PLAINTEXT\n"
		trust          = ".ssl.truststore.location"
	)
	for _, c := range []struct {
		file, name, value string
		blocks            bool
	}{
		{tls, "ctl" + trust, "/new", true},
		{tls, "ctl.ssl.keystore.location", "/new", true},
		{tls + "listener.name.ctl" + trust + "=/ctl", "ctl" + trust, "/new", true},
		{plaintext, "in" + trust, "/new", true},
		{plaintext + "listener.name.in" + trust + "=/in", "in" + trust, "/new", true},
		{tls, "ctl" + trust, "/old", false},
		{tls, "out" + trust, "/new", false},
		{tls, "IN" + trust, "/new", false},
		{tls, "raft" + trust, "/new", false},
		{tls + "listener.name.ctl" + trust + "=/ctl", "in" + trust, "/new", false},
		{tls + "listener.name.in" + trust + "=/in", "in" + trust, "/new", false},
		{tls + "listener.name.raft" + trust + "=/own", "ctl" + trust, "/new", false},
		{"RAFT:PLAINTEXT," + plaintext, "in" + trust, "/new", false},
	} {
		log := replayed(t, kraft.Config{ResourceType: int8(config.KindBroker), ResourceName: "1", Name: "listener.name." + c.name, Value: &c.value})
		if findings := RaftStores(loadProperties(t, node+c.file), log); has(findings, kafkadata.Blocking, c.name) != c.blocks {
			t.Errorf("%q with a dynamic %s=%s: want a block: %t, got %v", c.file, c.name, c.value, c.blocks, findings)
		}
	}
}

func TestAControllerListenerNamedRaftDoesNotWeakenThePort(t *testing.T) {
	const node = "node.id=1\nprocess.roles=broker,controller\ncontroller.quorum.voters=1@a:9093,2@b:9093\ncontroller.listener.names=NAME\n" +
		"listeners=IN://a:9092,NAME://a:9093\ninter.broker.listener.name=IN\nssl.keystore.location=/keys\nssl.truststore.location=/ca\n" +
		"listener.security.protocol.map="
	const anyHost = "\nssl.endpoint.identification.algorithm=\nauthorizer.class.name=" + config.StandardAuthorizer
	for _, c := range []struct {
		name, settings string
		blocks         bool
	}{
		{"RAFT", "IN:SSL,RAFT:PLAINTEXT", true},
		{"raft", "IN:SSL,raft:PLAINTEXT", true},
		{"RAFT", "IN:SSL,RAFT:SSL" + anyHost, true},
		{"RAFT", "IN:SSL,RAFT:SSL", false},
		{"RAFT", "IN:PLAINTEXT,RAFT:PLAINTEXT", false},
		{"CTL", "IN:SSL,CTL:PLAINTEXT,RAFT:PLAINTEXT", false},
	} {
		log := replayed(t)
		image, _ := Metadata(log, nil)
		findings := Settings(loadProperties(t, strings.ReplaceAll(node, "NAME", c.name)+c.settings), log, image)
		if has(findings, kafkadata.Blocking, "the name of the Raft port") != c.blocks {
			t.Errorf("%s with %s: want a block: %t, got %v", c.name, c.settings, c.blocks, findings)
		}
	}
}
