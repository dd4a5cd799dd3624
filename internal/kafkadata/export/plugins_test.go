package export_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/config/kafkaconf"
	"github.com/chronik-stream/chronik/internal/kafkadata/export"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
)

func TestSettingsThatKafkasValidationMissesAreReported(t *testing.T) {
	const (
		sasl  = "listener.name.plaintext.oauthbearer.sasl."
		oauth = "org.apache.kafka.common.security.oauthbearer."
	)
	for _, c := range []struct {
		line, text string
		want       bool
	}{
		{"metric.reporters=org.apache.kafka.common.metrics.JmxReporter,a.B", "has the class a.B", true},
		{"kafka.metrics.reporters=kafka.metrics.KafkaCSVMetricsReporter", "has the class", false},
		{sasl + "login.callback.handler.class=a.B", "has the class a.B", true},
		{sasl + "login.callback.handler.class=" + oauth + "OAuthBearerLoginCallbackHandler", "has the class", false},
		{
			sasl + "server.callback.handler.class=" + oauth + "secured.OAuthBearerValidatorCallbackHandler",
			"add " + sasl + "server.callback.handler.class=" + oauth + "OAuthBearerValidatorCallbackHandler ", true,
		},
		{
			"oauthbearer.sasl.login.callback.handler.class=" + oauth + "secured.OAuthBearerLoginCallbackHandler\n" +
				"listeners=SASL_PLAINTEXT://:9092\nsasl.enabled.mechanisms=SCRAM-SHA-256",
			"add listener.name.sasl_plaintext.oauthbearer.sasl.login.callback.handler.class=" + oauth + "OAuthBearerLoginCallbackHandler ", true,
		},
		{"replica.selector.class=a.B", "has the class a.B", true},
		{"replica.selector.class=org.apache.kafka.common.replica.RackAwareReplicaSelector", "has the class", false},
		{"authorizer.class.name=kafka.security.authorizer.AclAuthorizer", "add authorizer.class.name=" + config.StandardAuthorizer, true},
		{"authorizer.class.name=" + config.StandardAuthorizer, "earlier form", false},
		{"log.message.timestamp.difference.max.ms=5", "add log.message.timestamp.before.max.ms=5 ", true},
	} {
		file := filepath.Join(t.TempDir(), "server.properties")
		check(t, os.WriteFile(file, []byte("node.id=1\nlog.dirs=/d\nsuper.users=User:a\n"+c.line), 0o600))
		cfg, err := config.Load(config.Sources{Mode: config.ByPeers, File: file, Translator: kafkaconf.Translator(kafkaconf.Host{FS: vfstest.NewMem()})})
		check(t, err)
		findings := fmt.Sprint(export.StaticSettings(cfg, translate(t)))
		if strings.Contains(findings, c.text) != c.want || strings.Contains(findings, "="+oauth+"secured.") {
			t.Errorf("%s: findings %s", c.line, findings)
		}
	}
}
