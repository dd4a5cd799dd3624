package export

import (
	"cmp"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/kafkadata"
	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
	"github.com/chronik-stream/chronik/internal/security/jaas"
)

// This file reports the SASL settings that Kafka needs in another form. It reads a mechanism's settings only after the
// prefix of a listener, and needs a login module for each mechanism.

const (
	enabledMechanisms = "sasl.enabled.mechanisms"
	loginModule       = ".sasl.jaas.config"
	kerberosService   = "sasl.kerberos.service.name"
	tokenModule       = "oauthbearer" + loginModule
	tokenHandler      = "oauthbearer.sasl.server.callback.handler.class"
	tokenValidator    = "org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler"
)

// loginClasses has the login module of each mechanism, as the names of properties spell it.
var loginClasses = map[string]string{
	"gssapi": jaas.Kerberos, "plain": jaas.Plain, "scram-sha-256": jaas.Scram, "scram-sha-512": jaas.Scram, "oauthbearer": jaas.OAuthBearer,
}

// isOfMechanism reports whether a name starts with a mechanism, and therefore lacks a listener.
func isOfMechanism(name string) bool {
	prefix, _, _ := strings.Cut(name, ".")
	return loginClasses[prefix] != ""
}

func listenerPrefix(listener string) string {
	return "listener.name." + strings.ToLower(listener) + "."
}

// dynamicMechanisms reports what Kafka needs for the dynamic mechanisms of a broker and of its listeners. They block the
// export if they were left behind, so that the node no longer applies all of them.
func (r *report) dynamicMechanisms(c *config.Config, moved map[string]string) {
	subject, dynamic := fmt.Sprint("broker ", c.NodeID), map[string]string{}
	for name, value := range moved {
		if strings.HasSuffix(name, enabledMechanisms) {
			dynamic[name] = value
		}
	}
	if len(dynamic) == 0 {
		return
	}
	next, err := c.With(config.Dynamic{Broker: dynamic})
	enablesKerberos := func(l config.Listener) bool { return next.EnablesKerberos(&l) && !c.EnablesKerberos(&l) }
	if err != nil || slices.ContainsFunc(c.Listeners(), enablesKerberos) {
		r.block(subject, "its dynamic settings list a SASL mechanism that this node's configuration does not set up, but Kafka would enable it",
			"start the cluster, and correct or delete "+strings.Join(slices.Sorted(maps.Keys(dynamic)), " or "))
		return
	}
	r.saslSettings(next, readByKafka(c))
}

// saslSettings reports the lines of each SASL listener.
func (r *report) saslSettings(c *config.Config, inKafkasForm map[config.Origin]bool) {
	for _, l := range c.Listeners() {
		if !l.Protocol.SASL() {
			continue
		}
		prefix := listenerPrefix(l.Name)
		for _, v := range c.Values() {
			name := v.Property.Name
			if isOfMechanism(name) && name != config.KerberosModule && !c.Given(prefix+name) {
				r.changedDefault("Kafka ignores "+name+" without a listener", prefix+name, currentHandler(v.Shown()))
			}
		}
		for _, mechanism := range config.Items(c.ForListener(l.Name, enabledMechanisms).Text) {
			name := strings.ToLower(mechanism) + loginModule
			switch module := c.ForListener(l.Name, name); {
			case name == config.KerberosModule:
				r.kerberos(c, l.Name, c.Given(prefix+name) && inKafkasForm[module.Origin])
			case module.Text == "":
				r.changedDefault("Kafka needs a login module for "+mechanism, prefix+name, loginClasses[strings.ToLower(mechanism)]+" required;")
			case name == tokenModule:
				r.tokenOptions(c, l.Name, jaas.Options(module.Text, jaas.OAuthBearer))
			}
		}
		hasHandler := c.Given(prefix+tokenHandler) || c.Given(tokenHandler)
		keys := c.ForTokens(l.Name, "sasl.oauthbearer.jwks.endpoint.url").Text
		if !hasHandler && keys != "" {
			r.changedDefault("by default, Kafka accepts unsigned OAUTHBEARER tokens for any user", prefix+tokenHandler, tokenValidator)
		}
		parsed, err := url.Parse(keys)
		if err == nil && parsed.User != nil {
			r.add(kafkadata.Changed, "listener "+l.Name, "Kafka does not send the credentials in its JWKS URL, and does not start without the keys",
				"give Kafka a URL that needs no credentials, or a file:/// URL of a copy that you keep current")
		}
	}
}

// plainListeners reports the listeners on which SCRAM users can no longer authenticate with PLAIN.
func (r *report) plainListeners(c *config.Config, image *kraft.Image, moved map[string]string) {
	if len(image.Credentials) == 0 {
		return
	}
	for _, l := range c.Listeners() {
		prefix := listenerPrefix(l.Name)
		mechanisms := cmp.Or(moved[prefix+enabledMechanisms], c.ForListener(l.Name, enabledMechanisms).Text) + "," + moved[enabledMechanisms]
		if l.Protocol.SASL() && slices.Contains(config.Items(mechanisms), "PLAIN") {
			r.add(kafkadata.Changed, "listener "+l.Name, "Kafka's PLAIN mechanism does not accept the passwords of SCRAM users",
				fmt.Sprintf(`move such clients to SCRAM before you convert a node, or add user_NAME="PASSWORD" to %splain%s`, prefix, loginModule))
		}
	}
}

// tokenOptions reports what Kafka needs besides the options of an OAUTHBEARER login module. If the module has any option, Kafka
// requests a token for itself at startup. By default it creates an unsigned one, which must have a subject.
func (r *report) tokenOptions(c *config.Config, listener string, options map[string]string) {
	subject := listenerPrefix(listener) + tokenModule
	hasClaim := slices.ContainsFunc(slices.Collect(maps.Keys(options)), func(name string) bool { return strings.HasPrefix(name, "unsecuredLogin") })
	hasHandler := c.Given(listenerPrefix(listener) + "oauthbearer.sasl.login.callback.handler.class")
	if len(options) > 0 && !hasClaim && !hasHandler {
		r.add(kafkadata.Changed, subject, "Kafka does not start if this login module has options, but no subject for a token of its own",
			`add the option unsecuredLoginStringClaim_sub="unused"`)
	}
	for _, store := range []string{"ssl.keystore", "ssl.truststore"} {
		if options[store+".location"] != "" && options[store+".type"] == "" {
			r.add(kafkadata.Changed, subject, "Kafka does not detect the format of its "+store+".location",
				fmt.Sprintf(`if that is a PEM file, add the option %s.type="PEM"`, store))
		}
	}
}

// kerberos reports what Kafka needs for a GSSAPI listener. The keytab's path and the principal are no secrets.
func (r *report) kerberos(c *config.Config, listener string, kafkaHasModule bool) {
	prefix := listenerPrefix(listener)
	principal, keytab := c.KerberosService(listener)
	options := jaas.Options(c.ForListener(listener, config.KerberosModule).Text, jaas.Kerberos)
	if !kafkaHasModule {
		isAcceptorOnly := strings.EqualFold(options["isInitiator"], "false")
		options = map[string]string{"useKeyTab": "true", "storeKey": "true", "keyTab": keytab, "principal": principal}
		if isAcceptorOnly { // Kafka would request a ticket, which a principal that is only an SPN cannot get
			options["isInitiator"] = "false"
		}
		module := jaas.Module{Class: jaas.Kerberos, Options: options}
		r.changedDefault("Kafka needs the Kerberos login module for each listener, with these options", prefix+config.KerberosModule, module.String())
	}
	// On a Kerberos listener, Kafka looks for the name in the login module of every mechanism.
	modulesHaveName := options["serviceName"] != "" && len(config.Items(c.ForListener(listener, enabledMechanisms).Text)) == 1
	if c.ForListener(listener, kerberosService).Text == "" && !modulesHaveName {
		service, _, _ := strings.Cut(strings.Replace(principal, "@", "/", 1), "/")
		r.changedDefault("Kafka does not start without the Kerberos service name", prefix+kerberosService, cmp.Or(options["serviceName"], service))
	}
	const subject = "Kerberos"
	r.add(kafkadata.Changed, subject, "Kafka ignores kerberos.config.file and KRB5_CONFIG, and another default realm maps other principals to users",
		fmt.Sprintf("check that Kafka reads %s, or name that file in KAFKA_OPTS with -Djava.security.krb5.conf", cmp.Or(c.KerberosConfigFile, "the node's krb5.conf")))
	if c.KerberosDefaultRealm != "" {
		r.add(kafkadata.Changed, subject, "Kafka ignores kerberos.default.realm", "check that its krb5.conf has default_realm = "+c.KerberosDefaultRealm)
	}
}
