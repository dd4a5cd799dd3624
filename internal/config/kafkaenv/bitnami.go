package kafkaenv

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/config/kafkaconf"
	"github.com/chronik-stream/chronik/internal/security/jaas"
)

const (
	mechanisms = "sasl.enabled.mechanisms"
	plainUsers = "plain.sasl.jaas.config"
)

var bitnamiConfigDirs = []string{"/bitnami/kafka/config", "/opt/bitnami/kafka/config", "/opt/bitnami/kafka/conf"}

func (r *reader) isBitnami() bool { return slices.ContainsFunc(r.names(), isBitnamiVariable) }

func isBitnamiVariable(name string) bool {
	return strings.HasPrefix(name, bitnamiPrefix) || strings.HasPrefix(name, "KAFKA_CLIENT_PASSWORDS")
}

// readBitnamiTLS applies the KAFKA_TLS_* variables and the stores in Bitnami's certs directory.
func (r *reader) readBitnamiTLS() {
	if in, ok := r.use("KAFKA_TLS_CLIENT_AUTH"); ok {
		r.Put("ssl.client.auth", in)
	}
	for _, l := range r.Listeners("listeners") {
		if in, ok := r.use("KAFKA_TLS_" + l.Name + "_CLIENT_AUTH"); ok {
			property := kafkaconf.Scoped(l.Name, "ssl.client.auth")
			if r.Has(property) && r.Text(property) != in.Text {
				r.Differs(in.Origin, kafkaconf.Difference{Why: "Kafka's images prefer " + property, Hint: "remove one of them"})
			}
			r.Put(property, in)
		}
	}
	if in, ok := r.use("KAFKA_TLS_TRUSTSTORE_FILE"); ok {
		if !r.isBitnami() || r.Has("ssl.truststore.location") {
			r.mayBeIgnored("ssl.truststore.location", in)
		}
		r.Put("ssl.truststore.location", in)
	}
	kind, _ := r.use("KAFKA_TLS_TYPE")
	format := strings.ToLower(cmp.Or(kind.Text, "JKS"))
	if format != "jks" && format != "pem" {
		r.Fail(&config.Error{Name: kind.Origin.Place, Why: "must be JKS or PEM"})
		return
	}
	if in, ok := r.use("KAFKA_CERTIFICATE_PASSWORD"); ok {
		r.Fill("ssl.key.password", in.Text, in.Origin)
		if format == "jks" {
			r.Fill("ssl.keystore.password", in.Text, in.Origin)
			r.Fill("ssl.truststore.password", in.Text, in.Origin)
		}
	}
	keys := find(r.fs, "certs/kafka.keystore."+format, bitnamiConfigDirs)
	if keys == "" {
		return
	}
	from := config.Origin{Kind: config.FromFile, Place: keys}
	r.Note(config.Note{Name: "certs", Origin: from, Outcome: config.Translated})
	r.Fill("ssl.client.auth", "required", from) // Bitnami's default, unlike Kafka's
	if trusted := find(r.fs, "certs/kafka.truststore."+format, bitnamiConfigDirs); trusted != "" && !r.Has("ssl.truststore.certificates") {
		r.Fill("ssl.truststore.location", trusted, from)
	}
	if format == "jks" {
		r.Fill("ssl.keystore.location", keys, from)
	} else if !r.Has("ssl.keystore.location") {
		r.Fill("ssl.keystore.certificate.chain", r.readFile(kind.Origin.Place, keys), from)
		r.Fill("ssl.keystore.key", r.readFile(kind.Origin.Place, strings.TrimSuffix(keys, "pem")+"key"), from)
	}
}

// readSASL applies the JAAS file and Bitnami's users.
func (r *reader) readSASL() {
	if !r.isBitnami() {
		r.readJAASFiles()
		return
	}
	r.Default(mechanisms, "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512")
	clients := r.accounts([]string{"KAFKA_CLIENT_USERS", "KAFKA_BROKER_USER"}, []string{"KAFKA_CLIENT_PASSWORDS", "KAFKA_BROKER_PASSWORD"})
	brokers := r.accounts([]string{"KAFKA_INTER_BROKER_USER"}, []string{"KAFKA_INTER_BROKER_PASSWORD"})
	r.addSCRAMUsers(clients, brokers)
	for _, listener := range r.SASLListeners() {
		if listener == r.InterBroker() {
			r.addPlainUsers(listener, slices.Concat(brokers, clients))
		} else {
			r.addPlainUsers(listener, clients)
		}
	}
	r.readJAASFiles()
	for _, listener := range r.SASLListeners() {
		_, hasUsers := r.ForListener(listener, plainUsers)
		if !hasUsers && !r.Has("initial.users") && !r.Has("initial.users.file") && r.enables(listener, "PLAIN") {
			r.Fail(&config.Error{
				Name: "KAFKA_CLIENT_PASSWORDS", Why: "listener " + listener + " has no users, and Bitnami's default password is not applied",
				Hint: "set KAFKA_CLIENT_USERS and KAFKA_CLIENT_PASSWORDS",
			})
		}
	}
}

// rival returns a file or variable because of which Kafka's image may have ignored a property's variable, or "".
// Bitnami's image reads only its own prefix, and no variables if a file is mounted. The others ignore that prefix.
func (r *reader) rival(variable string) string {
	isBitnami := strings.HasPrefix(variable, bitnamiPrefix)
	if len(r.file) > 0 && (isBitnami || slices.Contains(bitnamiConfigDirs, path.Dir(r.host.File))) {
		return r.host.File
	}
	for _, other := range r.names() {
		setsListeners := other == "KAFKA_LISTENERS" || other == "KAFKA_ADVERTISED_LISTENERS"
		if isBitnami && setsListeners || !isBitnami && isBitnamiVariable(other) {
			return other
		}
	}
	return ""
}

func (r *reader) readJAASFiles() {
	r.ReadJVMOptions(find(r.fs, "kafka_jaas.conf", bitnamiConfigDirs))
}

func (r *reader) enables(listener, mechanism string) bool {
	in, _ := r.ForListener(listener, mechanisms)
	return slices.Contains(config.Items(in.Text), mechanism)
}

type account struct {
	user, password string
	origin         config.Origin
}

// accounts pairs a list of users with a list of passwords.
func (r *reader) accounts(userVariables, passwordVariables []string) []account {
	secret, ok := r.use(passwordVariables...)
	if !ok {
		return nil
	}
	named, _ := r.use(userVariables...)
	users, passwords := []string{cmp.Or(named.Text, "user")}, []string{secret.Text}
	if strings.Contains(secret.Origin.Place, "PASSWORDS") {
		isSeparator := func(c rune) bool { return strings.ContainsRune(",; \t\n", c) }
		users, passwords = strings.FieldsFunc(users[0], isSeparator), strings.FieldsFunc(passwords[0], isSeparator)
	}
	if len(users) != len(passwords) {
		r.Fail(&config.Error{
			Name: secret.Origin.Place, Why: fmt.Sprintf("the number of passwords (%d) differs from the number of users (%d)", len(passwords), len(users)),
			Hint: "commas, semicolons and spaces separate the items",
		})
		return nil
	}
	list := make([]account, len(users))
	for i := range list {
		list[i] = account{users[i], passwords[i], secret.Origin}
	}
	return list
}

func (r *reader) addPlainUsers(listener string, accounts []account) {
	if len(accounts) == 0 || !r.enables(listener, "PLAIN") || r.Has(plainUsers) {
		return
	}
	module := jaas.Module{Class: jaas.Plain, Options: map[string]string{}}
	for _, a := range accounts {
		module.Options["user_"+a.user] = a.password
	}
	r.Fill(kafkaconf.Scoped(listener, plainUsers), module.String(), accounts[0].origin)
}

// addSCRAMUsers sets the users that a new cluster starts with.
func (r *reader) addSCRAMUsers(clients, brokers []account) {
	entries := map[string]string{} // by mechanism and user, because a client may also be the inter-broker user
	var from config.Origin
	for _, mechanism := range []string{"SCRAM-SHA-256", "SCRAM-SHA-512"} {
		var accounts []account
		if r.Text("sasl.mechanism.inter.broker.protocol") == mechanism {
			accounts = brokers
		}
		if slices.Contains(config.Items(r.Text(mechanisms)), mechanism) {
			accounts = slices.Concat(accounts, clients)
		}
		for _, a := range accounts {
			if strings.Contains(a.user+a.password, `"`) {
				r.Fail(&config.Error{
					Name: a.origin.Place, Why: "an initial SCRAM user cannot have a double quote in its name or password",
					Hint: "change it, or create the user with 'chronik-server user'",
				})
				return
			}
			entries[mechanism+a.user], from = fmt.Sprintf(`%s=[name="%s",password="%s"]`, mechanism, a.user, a.password), a.origin
		}
	}
	if len(entries) > 0 && !r.Has("initial.users.file") {
		r.Fill("initial.users", strings.Join(slices.Sorted(maps.Values(entries)), ","), from)
	}
}
