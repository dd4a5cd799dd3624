package translate

import (
	"testing"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/kafkadata"
	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
)

func TestChangesOfAccessAreReported(t *testing.T) {
	const (
		sasl  = "listeners=IN://:9092\nlistener.security.protocol.map=IN:SASL_PLAINTEXT\ninter.broker.listener.name=IN\n"
		users = `plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required user_alice="secret";` + "\n"
		plain = sasl + "sasl.enabled.mechanisms=PLAIN\n"
		oauth = sasl + "sasl.enabled.mechanisms=OAUTHBEARER\nsasl.oauthbearer.jwks.endpoint.url=file:///keys\n" +
			"sasl.oauthbearer.expected.issuer=i\nsasl.oauthbearer.expected.audience=a\n"
		anyAudience = oauth + "sasl.oauthbearer.expected.audience=\nsasl.oauthbearer.allow.unverified.audience=true\n"
		handler     = "sasl.server.callback.handler.class=org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler"
	)
	scram := kraft.UserScramCredential{
		Name: "carol", Mechanism: 1, Salt: []byte("salt"), StoredKey: make([]byte, 32), ServerKey: make([]byte, 32), Iterations: 4096,
	}
	for _, c := range []struct {
		file    string
		records []any
		finding string
		want    bool
	}{
		{plain + "listener.name.IN." + users, nil, "Kafka has not applied this value", true},
		{plain + "listener.name.in." + users, nil, "Kafka has not applied this value", false},
		{plain + users, nil, "without a listener's prefix", true},
		{plain + "listener.name.in." + users, nil, "without a listener's prefix", false},
		{plain + "listener.name.in." + users, []any{scram}, "passwords of SCRAM users", true},
		{plain + "listener.name.in." + users, nil, "passwords of SCRAM users", false},
		{sasl + "sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256\nlistener.name.in." + users, []any{scram}, "passwords of SCRAM users", false},
		{sasl + "sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-512\nlistener.name.in." + users, []any{scram}, "passwords of SCRAM users", true},
		{oauth, nil, "unsigned", true},
		{oauth + "listener.name.in." + handler, nil, "unsigned", true},
		{oauth + "listener.name.in.oauthbearer." + handler, nil, "unsigned", false},
		{plain + users, nil, "unsigned", false},
		{oauth + "oauthbearer.sasl.oauthbearer.sub.claim.name=email", nil, "without a listener's prefix", true},
		{oauth + "oauthbearer.connections.max.reauth.ms=5000", nil, "without a listener's prefix", true},
		{oauth + "listener.name.in.oauthbearer.sasl.oauthbearer.sub.claim.name=email", nil, "without a listener's prefix", false},
		{oauth + "sasl.oauthbearer.sub.claim.name=email", nil, "without a listener's prefix", false},
		{anyAudience, nil, "any audience", true},
		{anyAudience, []any{kraft.FeatureLevel{Name: "metadata.version", FeatureLevel: newestLevel}}, "any audience", false},
		{anyAudience + "listener.name.in.sasl.oauthbearer.expected.audience=a", nil, "any audience", false},
		{plain + users, nil, "any audience", false},
	} {
		log := replayed(t, c.records...)
		image, _ := Metadata(log, nil)
		if findings := Settings(loadProperties(t, c.file), log, image); has(findings, kafkadata.Changed, c.finding) != c.want {
			t.Errorf("%s: want %q: %t, got %v", c.file, c.finding, c.want, findings)
		}
	}
}

func TestTheMinimumISROfADedicatedControllerIsReported(t *testing.T) {
	const (
		quorum     = "node.id=9\ncontroller.listener.names=C\ncontroller.quorum.voters=9@localhost:9093\n"
		controller = quorum + "process.roles=controller\nlisteners=C://localhost:9093\n"
		combined   = quorum + "process.roles=broker,controller\nlisteners=PLAINTEXT://localhost:9092,C://localhost:9093\n"
		minISR     = "min.insync.replicas=1"
	)
	for _, c := range []struct {
		file    string
		records []any
		want    bool
	}{
		{controller + minISR, nil, true},
		{controller, nil, false},
		{combined + minISR, nil, false},
		{controller + minISR, []any{setting(config.KindBroker, "", "min.insync.replicas=2")}, false},
	} {
		log := replayed(t, c.records...)
		image, _ := Metadata(log, nil)
		if findings := Settings(loadProperties(t, c.file), log, image); has(findings, kafkadata.Changed, "overrides the brokers' value") != c.want {
			t.Errorf("%+v: findings %v", c, findings)
		}
	}
}

func TestTheLimitOfDecompressionIsReported(t *testing.T) {
	log := replayed(t)
	image, _ := Metadata(log, nil)
	for file, want := range map[string]bool{
		"":                           false,
		"log.cleanup.policy=compact": true,
		"compression.type=zstd":      true,
		"compression.type=zstd\nmax.decompressed.message.bytes=104857600": true,
		"compression.type=zstd\nmax.decompressed.message.bytes=1048576":   false,
	} {
		if findings := Settings(loadProperties(t, file), log, image); has(findings, kafkadata.Changed, "capped at 32 MiB") != want {
			t.Errorf("%q: want a finding: %t, got %v", file, want, findings)
		}
	}
}
