package translate

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/config/kafkaconf"
	"github.com/chronik-stream/chronik/internal/kafkadata"
	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/record"
)

// Settings reports how a node's own configuration applies to an image from Metadata, and which defaults change.
func Settings(cfg *config.Config, log *kraft.Log, image *metadata.Image) kafkadata.Findings {
	var r report
	release := releaseLevel(log.Image)
	for _, n := range cfg.Notes() {
		if n.Weakens != "" {
			r.block(n.Name, n.Weakens, kafkaconf.RenameAdvice)
		}
		if n.Name == "log.message.timestamp.difference.max.ms" && n.Outcome == config.Translated && release >= level40 {
			r.add(kafkadata.Changed, n.Name, "Kafka 4 ignores it, but Chronik rejects records whose timestamps exceed it; remove it to keep Kafka's behavior")
			continue
		}
		switch {
		case n.Differs != "":
			r.add(kafkadata.Changed, n.Name, "%s", n.Detail)
		case n.Lenient != "":
			r.add(kafkadata.Changed, n.Name, "Kafka has not applied this value, but Chronik does (%s); remove it unless you want it", n.Lenient)
		case n.Name == "plain.sasl.jaas.config" && n.Outcome != config.Ignored && n.Outcome != config.Overridden:
			r.add(kafkadata.Changed, n.Name, "Kafka ignores it without a listener's prefix, but in Chronik its users replace those of a JAAS file; "+
				"remove it unless you want that")
		case lacksListener(n):
			r.add(kafkadata.Changed, n.Name, "Kafka ignores it without a listener's prefix, but Chronik applies it to all listeners; "+
				"remove it unless you want that")
		case n.Outcome == config.Translated:
			r.add(kafkadata.Translated, n.Name, "%s", cmp.Or(n.Detail, "replaced by Chronik's properties"))
		case n.Outcome == config.Ignored:
			r.add(kafkadata.Dropped, n.Name, "%s", n.Detail)
		}
	}
	// A running node skips a dynamic value that conflicts, although it may be all that prevents retention.
	effective, err := WithDynamic(cfg, image)
	if err != nil {
		r.block("dynamic broker configuration", err.Error(), "correct it in Kafka with kafka-configs --alter")
	}
	r.changedDefaults(effective, release)
	r.oldClients(cfg, release)
	r.controllerReplicas(cfg, image)
	r.controllerSettings(effective)
	r.brokerSettings(cfg)
	r.dormantSettings(effective, image, release)
	r.paddedBooleans(cfg, image, release)
	r.controllerMinISR(cfg, image)
	r.activeSegments(effective, image)
	r.decompressionLimit(effective, image)
	r.plainListeners(effective, image)
	r.unsignedTokens(effective)
	r.unverifiedAudience(effective, release)
	if n := image.ACLs().Len(); n > 0 && cfg.Rights() == nil && cfg.HasRole(config.RoleBroker) {
		r.add(kafkadata.Changed, "authorizer.class.name", "it is not set, so this broker enforces none of the %d ACLs; set it if Kafka "+
			"has an authorizer on the controllers, or gets one from --override", n)
	}
	return r.findings
}

// lacksListener reports whether a mechanism's setting takes effect only in Chronik.
func lacksListener(n config.Note) bool {
	p := config.Lookup(n.Name)
	return p != nil && p.LacksListener() && n.Outcome != config.Ignored && n.Outcome != config.Overridden
}

// oldClients reports the protocol versions that only Kafka 3 accepts (KIP-896). The data does not show whether a client uses them.
func (r *report) oldClients(cfg *config.Config, release int16) {
	if release < level40 && cfg.HasRole(config.RoleBroker) {
		r.add(kafkadata.Changed, "old clients", "like Kafka 4, Chronik rejects old protocol versions, so clients from before Kafka 2.1 may fail; "+
			"upgrade them first, as in docs/migration/differences.md")
	}
}

// decompressionLimit reports the topics in which Chronik decompresses the batches, and has a lower limit for that than Kafka.
func (r *report) decompressionLimit(cfg *config.Config, image *metadata.Image) {
	limited := 0
	for topic := range image.Topics() {
		settings := cfg.Topic(topic.Configs)
		_, internal := metadata.ReservedBy(topic.Name)
		opens := settings.ChecksRecords() || settings.CompressionType != "producer"
		if !internal && opens && settings.MaxDecompressedBytes > record.MaxDecompressed {
			limited++
		}
	}
	if limited > 0 && cfg.HasRole(config.RoleBroker) {
		r.add(kafkadata.Changed, "max.decompressed.message.bytes", "it is capped at %d MiB, so %d topics that are compacted, recompressed or "+
			"validated reject a batch that expands to more; 'kafka check --verify' finds such batches in compacted topics", record.MaxDecompressed>>20, limited)
	}
}

// plainListeners reports the listeners to which SCRAM users gain access. Kafka's PLAIN admits only the users of its login module.
func (r *report) plainListeners(cfg *config.Config, image *metadata.Image) {
	if !cfg.HasRole(config.RoleBroker) {
		return
	}
	credentials := image.ScramCredentials()
	for _, l := range cfg.Listeners() {
		mechanisms := config.Items(strings.ToUpper(cfg.ForListener(l.Name, "sasl.enabled.mechanisms").Text))
		// The listener's SCRAM mechanisms already admit the passwords of their own credentials.
		gainsAccess := func(c *metadata.ScramCredential) bool { return !slices.Contains(mechanisms, c.Mechanism.String()) }
		if l.Protocol.SASL() && slices.Contains(mechanisms, "PLAIN") && slices.ContainsFunc(credentials, gainsAccess) {
			r.add(kafkadata.Changed, "listener "+l.Name, "unlike in Kafka, its PLAIN mechanism also accepts the passwords of SCRAM users; "+
				"restrict them with ACLs, or limit the access to its port")
		}
	}
}

// unsignedTokens reports the OAUTHBEARER listeners on which Kafka ignores the JWKS URL. It reads the handler only after the prefixes
// of both the listener and the mechanism.
func (r *report) unsignedTokens(cfg *config.Config) {
	for _, l := range cfg.Listeners() {
		mechanisms := config.Items(strings.ToUpper(cfg.ForListener(l.Name, "sasl.enabled.mechanisms").Text))
		handler := kafkaconf.Scoped(l.Name, "oauthbearer.sasl.server.callback.handler.class")
		if l.Protocol.SASL() && slices.Contains(mechanisms, "OAUTHBEARER") && !cfg.Given(handler) {
			r.add(kafkadata.Changed, "listener "+l.Name, "without %s, Kafka accepts only unsigned OAUTHBEARER tokens, which Chronik rejects; "+
				"give its clients tokens from the identity provider", handler)
		}
	}
}

// unverifiedAudience reports the OAUTHBEARER listeners that admit the tokens of other applications. The operator may have allowed
// that only because the configuration is invalid without an audience.
func (r *report) unverifiedAudience(cfg *config.Config, release int16) {
	if release >= newestLevel {
		return
	}
	for _, l := range cfg.Listeners() {
		mechanisms := config.Items(strings.ToUpper(cfg.ForListener(l.Name, "sasl.enabled.mechanisms").Text))
		audience := cfg.ForTokens(l.Name, "sasl.oauthbearer.expected.audience").Text
		if l.Protocol.SASL() && slices.Contains(mechanisms, "OAUTHBEARER") && audience == "" {
			r.add(kafkadata.Changed, "listener "+l.Name, "it accepts tokens for any audience, whereas Kafka releases without "+
				"sasl.oauthbearer.allow.unverified.audience reject every token that has one; to exclude the tokens of other applications, "+
				"let the identity provider add an audience, and set sasl.oauthbearer.expected.audience")
		}
	}
}

// WithDynamic returns cfg with the dynamic broker configuration of an imported image. With an error, it returns cfg itself.
func WithDynamic(cfg *config.Config, image *metadata.Image) (*config.Config, error) {
	effective, err := cfg.With(config.Dynamic{
		ClusterDefault: image.Config(metadata.ResourceBroker, ""), Broker: image.Config(metadata.ResourceBroker, fmt.Sprint(cfg.NodeID)),
	})
	return cmp.Or(effective, cfg), err
}

func (r *report) changedDefaults(cfg *config.Config, release int16) {
	changes := map[string]string{}
	for _, v := range cfg.Values() {
		if p := v.Property; p.Kafka != "" && p.Kafka != v.Text {
			changes[p.Name] = cmp.Or(v.Text, "derived from the number of brokers") + "; Kafka's default is " + p.Kafka
		}
	}
	delete(changes, "node.id")
	delete(changes, "listeners")
	changes["min.insync.replicas"] = "2 for topics with three or more replicas, otherwise 1; Kafka's default is 1"
	changes["write.caching"] = "false: records are flushed before they are acknowledged; Kafka does not flush"
	changes["produce.validation"] = "header: only the header and CRC of a batch are validated; Kafka validates each record"
	if release < level40 {
		changes["log.message.timestamp.after.max.ms"] = fmt.Sprint(cfg.LogTimestampAfterMax, ", as in Kafka 4; Kafka 3 accepts any future timestamp")
	}
	for _, name := range sortedKeys(changes) {
		if !cfg.Given(name) {
			r.add(kafkadata.Changed, name, "%s", changes[name])
		}
	}
}

// releaseLevel returns the newest metadata.version of the Kafka release that the cluster runs. The release decides which settings
// apply, and operators often leave metadata.version behind. The latest registration applies, because those of removed brokers stay.
func releaseLevel(from *kraft.Image) int16 {
	level, latest := from.Features[metadata.MetadataVersion], int64(-1)
	supported := level
	for _, b := range from.Brokers {
		for _, f := range b.Features {
			if f.Name == metadata.MetadataVersion && b.BrokerEpoch > latest {
				supported, latest = f.MaxSupportedVersion, b.BrokerEpoch
			}
		}
	}
	return max(level, supported)
}
