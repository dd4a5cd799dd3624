package config

import (
	"fmt"
	"io"
	"slices"
	"strings"
)

// WriteReference writes the reference of every property as Markdown: docs/reference/CONFIGURATION.md. Properties without effect are in one table
// at its end.
func WriteReference(w io.Writer) error {
	var b strings.Builder
	b.WriteString(referenceHead)
	var ignored ignoredTable
	section := func(head string, properties []*Property) {
		for _, p := range properties {
			if ignored.take(p) {
				continue
			}
			b.WriteString(head) // not before: there may be none
			head = ""
			writeProperty(&b, p)
		}
	}
	for _, s := range sections {
		rows := s.rows()
		properties := make([]*Property, len(rows))
		for i := range rows {
			properties[i] = &rows[i]
		}
		section("\n## "+s.title+"\n", properties)
	}
	section(referenceTopics, TopicProperties())
	section("\n## Settings of a group\n", KindGroup.Properties())
	section("\n## Client metrics\n", KindClientMetrics.Properties())
	section(referenceQuotas, slices.Concat(QuotaProperties(false), QuotaProperties(true)))
	b.WriteString(referenceShown)
	for _, p := range KindBroker.Properties() {
		if p.Instead != "" {
			fmt.Fprintf(&b, "| `%s` | %s | %s |\n", p.Name, p.Doc, p.Instead)
		}
	}
	b.WriteString(referenceIgnored)
	ignored.write(&b)
	b.WriteString(referenceGained)
	for _, kind := range []Kind{KindBroker, KindTopic} {
		fmt.Fprintf(&b, "| %s | `%s` |\n", kind, strings.Join(kind.GainedEffect(), "` `"))
	}
	_, err := io.WriteString(w, b.String())
	return err
}

// referenceKinds are the kinds of resources whose properties the reference has.
var referenceKinds = []Kind{KindBroker, KindTopic, KindGroup, KindClientMetrics}

// ignoredTable gathers the properties without effect by what happens instead.
type ignoredTable struct {
	reasons []string
	of      map[string]map[Kind][]string // names, by reason and kind
}

// onlyBounds is said of the properties that bound others without effect.
const onlyBounds = "They bound what can be set for a group, and that has no effect"

// take notes a property, unless it has an effect.
func (i *ignoredTable) take(p *Property) bool {
	why := strings.TrimSuffix(strings.TrimSuffix(p.NoEffect, shownOnly), ".")
	if p.bounds != "" {
		why = onlyBounds
	}
	if why == "" {
		return false
	}
	kind := KindBroker
	switch p.Change {
	case PerTopic:
		kind = KindTopic
	case PerGroup:
		kind = KindGroup
	case PerSubscription:
		kind = KindClientMetrics
	}
	if i.of == nil {
		i.of = map[string]map[Kind][]string{}
	}
	if i.of[why] == nil {
		i.reasons, i.of[why] = append(i.reasons, why), map[Kind][]string{}
	}
	i.of[why][kind] = append(i.of[why][kind], "`"+p.Name+"`")
	return true
}

// write writes the rows of a table.
func (i *ignoredTable) write(b *strings.Builder) {
	for _, why := range i.reasons {
		var cell []string
		for _, kind := range referenceKinds {
			names := i.of[why][kind]
			if len(names) == 0 {
				continue
			}
			slices.Sort(names)
			list := strings.Join(names, " ")
			if kind != KindBroker {
				list = "for " + kind.String() + " settings: " + list
			}
			cell = append(cell, list)
		}
		fmt.Fprintf(b, "| %s | %s |\n", why, strings.Join(cell, "; "))
	}
}

func writeProperty(b *strings.Builder, p *Property) {
	fmt.Fprintf(b, "\n### `%s`\n\n%s\n", p.Name, p.Doc)
	facts := []string{p.Type.String()}
	switch {
	case p.Default != "":
		facts = append(facts, "default `"+p.Default+"`")
	default:
		facts = append(facts, "no default")
	}
	switch {
	case p.Kafka != "":
		facts = append(facts, "Kafka's default `"+p.Kafka+"`")
	case p.Own:
		facts = append(facts, "not a property of Kafka")
	}
	if p.Limit.Text != "" {
		facts = append(facts, p.Limit.Text)
	}
	if p.Change >= PerTopic {
		for i, s := range p.Synonyms {
			if i == 0 {
				facts = append(facts, "the broker's default: `"+s+"`")
			} else {
				facts = append(facts, "else `"+s+"`")
			}
		}
	} else {
		facts = append(facts, p.Change.String())
		if p.Flag != "" {
			facts = append(facts, "flag `--"+p.FlagName()+"`")
		}
	}
	fmt.Fprintf(b, "\n%s\n", strings.Join(facts, " · "))
}

const referenceHead = `# Configuration

<!-- Made by "chronik-server config reference" from the table in internal/config. Do not edit: make generate. -->

A value comes from the first of these that has it:

1. a flag: ` + "`--kafka-port 9092`, or `-o num.partitions=3`" + ` for any property
2. the environment: the name in upper case, dots as underscores, ` + "`CHRONIK_`" + ` before it: ` + "`CHRONIK_NUM_PARTITIONS=3`" + `
3. the YAML file that ` + "`--config` or `CHRONIK_CONFIG`" + ` names: ` + "`num.partitions: 3`" + `
4. the default

An empty environment variable is ignored, except for ` + "`ssl.endpoint.identification.algorithm`" + `, whose empty value disables host name verification.
An unknown name is an error in each of them. ` + "`chronik-server config show --origin`" + ` prints what is in force and where it comes from,
` + "`chronik-server config validate`" + ` checks without starting anything.

Names, types and defaults are those of Apache Kafka 4.4 unless a property says otherwise. Times that end in ` + "`.ms`" + ` are milliseconds. When a property can be changed:

| | |
|---|---|
| read-only | at a start |
| cluster-wide | while brokers run, for one of them or for all |
| per-broker | while brokers run, for one of them |

` + "`chronik-server config set log.retention.ms=86400000`" + `, or any Kafka client, changes a running cluster. What is set that way is kept by the cluster and goes
before flags, environment and file; a broker's own value goes before that of all.

## Secrets

Passwords need not stand in the file, the environment or the command line themselves. The value of any property may lie elsewhere, as text that ends with its last
line. It is read at the start.

| | |
|---|---|
| ` + "`CHRONIK_SSL_KEYSTORE_PASSWORD_FILE=/run/secrets/password`" + ` | a variable with ` + "`_FILE`" + ` at its end names a file with the value |
| ` + "`${file:/etc/chronik/secrets.properties:keystore}`" + ` | the line ` + "`keystore=...`" + ` of a file, in a value or as the whole of it |
| ` + "`${directory:/run/secrets:password}`, `${env:PASSWORD}`" + ` | a whole file, and a variable of the environment, in the same way |
| ` + "`LoadCredential=ssl.keystore.password:/etc/chronik/password`" + ` | a credential of systemd with the name of a property is its value |

What clients set is never looked up, and secrets cannot be set by clients. Nothing shows the value of a property of type password.
`

const referenceTopics = `
## Settings of a topic

Set when a topic is created, ` + "`chronik-server topic create orders -c retention.ms=3600000`" + `, or later,
` + "`chronik-server config set retention.ms=3600000 --topic orders`" + `. What is not set follows the broker's default.
`

const referenceQuotas = `
## Client quotas

Set for a user, a client id, a client id of a user, or an IP address: ` + "`chronik-server quota set producer_byte_rate=1048576 --client reports`" + `, or
` + "`kafka-configs --alter --entity-type clients --entity-name reports --add-config producer_byte_rate=1048576`" + `. A default is for each that has no quota of its own. What
is found first counts: the client id of the user, the user's default for client ids, the user, the same three of the default user, the client id, the default for client ids. A broker keeps
each quota for itself: a client that talks to three may do three times as much. Only controller_mutation_rate is kept for the whole cluster, by its controller.

A client above its quota is answered at once, told how long it is to wait, and not read from for that time. Clients that have not logged in are the user ANONYMOUS.
`

const referenceShown = `
## Properties of Kafka that have another form

They are shown to clients, because tools read them, and cannot be set: each follows from properties of this page.

| property | what it shows | to change it |
|---|---|---|
`

const referenceIgnored = `
## Without effect

Kafka has these properties too. They are accepted, kept and shown, so that its configurations and tools work here, and change nothing.

| what happens instead | properties |
|---|---|
`

const referenceGained = `
## Ignored by earlier versions

The version without replication and logins accepted these properties, and they changed nothing. Now they do what this page says;
[OPERATIONS.md](../OPERATIONS.md#properties-that-count-now) has what that means for an upgrade.

| of a | properties |
|---|---|
`
