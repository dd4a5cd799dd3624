package config

import "testing"

// A class that decides who gets in must be one of Kafka's that does what a node does. One by which a broker logs in has no effect, and may be any.
func TestClasses(t *testing.T) {
	const kafka, handler = "org.apache.kafka.common.security.", "sasl.server.callback.handler.class="
	for setting, accepted := range map[string]bool{
		"plain." + handler + kafka + "plain.internals.PlainServerCallbackHandler":                                         true,
		"listener.name.plaintext.scram-sha-512." + handler + kafka + "scram.internals.ScramServerCallbackHandler":         true,
		"oauthbearer." + handler + kafka + "oauthbearer.OAuthBearerValidatorCallbackHandler":                              true,
		"oauthbearer." + handler + kafka + "oauthbearer.internals.unsecured.OAuthBearerUnsecuredValidatorCallbackHandler": false,
		"gssapi." + handler + kafka + "authenticator.SaslServerCallbackHandler":                                           true,
		handler + "a.B": false,
		"ssl.engine.factory.class=" + kafka + "ssl.DefaultSslEngineFactory":           true,
		"ssl.engine.factory.class=" + kafka + "ssl.CommonNameLoggingSslEngineFactory": true,
		"ssl.engine.factory.class=a.B":                                                false,
		"principal.builder.class=a.B":                                                 false,
		"sasl.oauthbearer.jwt.validator.class=a.B":                                    false,
		"sasl.client.callback.handler.class=a.B":                                      true,
		"sasl.login.callback.handler.class=a.B":                                       true,
		"sasl.login.class=a.B":                                                        true,
		"sasl.oauthbearer.jwt.retriever.class=a.B":                                    true,
	} {
		if _, err := Load(Sources{Flags: set(setting)}); (err == nil) != accepted {
			t.Errorf("%s: %v, want it accepted: %v", setting, err, accepted)
		}
	}
}
