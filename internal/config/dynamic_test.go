package config

import (
	"fmt"
	"strings"
	"testing"
)

// described finds a property in a description.
func described(t *testing.T, entries []Entry, name string) string {
	t.Helper()
	for _, e := range entries {
		if e.Property.Name == name {
			s := fmt.Sprintf("%q null=%t from %d:", e.Value, e.Null, e.Source)
			for _, y := range e.Synonyms {
				s += fmt.Sprintf(" %s=%q/%d", y.Name, y.Value, y.Source)
			}
			return s
		}
	}
	return "none"
}

// A broker's own value goes before that of all, that before flags, environment and file, those before the default.
func TestDynamicPrecedence(t *testing.T) {
	c := load(t, Sources{Flags: set("log.retention.hours=2", "message.max.bytes=1000", "delegation.token.secret.key=geheim")})
	n, err := c.With(Dynamic{
		ClusterDefault: map[string]string{
			"message.max.bytes": "2000", "log.retention.ms": "5", "log.cleanup.policy": "", "num.partitions": "9", "no.such": "1", "log.roll.ms": "soon",
		},
		Broker: map[string]string{"message.max.bytes": "3000"},
	})
	if err != nil {
		t.Fatal(err)
	}
	if n.MessageMaxBytes != 3000 || n.LogRetentionMillis != 5 || n.NumPartitions != 1 || c.MessageMaxBytes != 1000 {
		t.Errorf("message.max.bytes=%d log.retention.ms=%d num.partitions=%d; before %d", n.MessageMaxBytes, n.LogRetentionMillis, n.NumPartitions, c.MessageMaxBytes)
	}
	for name, want := range map[string]string{
		"message.max.bytes":           `"3000" null=false from 2: message.max.bytes="3000"/2 message.max.bytes="2000"/3 message.max.bytes="1000"/4 message.max.bytes="1048588"/5`,
		"log.retention.ms":            `"5" null=false from 3: log.retention.ms="5"/3 log.retention.hours="2"/4 log.retention.hours="168"/5`,
		"log.roll.ms":                 `"604800000" null=false from 5:`,
		"log.retention.hours":         `"2" null=false from 4: log.retention.hours="2"/4 log.retention.hours="168"/5`,
		"delegation.token.secret.key": `"" null=true from 4: delegation.token.secret.key="***"/4`,
		"log.cleanup.policy":          `"" null=false from 3: log.cleanup.policy=""/3 log.cleanup.policy="delete"/5`,
		"broker.rack":                 `"" null=true from 5:`,
		"min.insync.replicas":         `"1" null=false from 5: min.insync.replicas="1"/5`,
		"authorizer.class.name":       `"" null=false from 5: authorizer.class.name=""/5`,
		"broker.id":                   `"1" null=false from 4: broker.id="1"/4`,
	} {
		if got := described(t, n.DescribeBroker(), name); got != want {
			t.Errorf("%s: %s\nwant %s", name, got, want)
		}
	}
	if got, want := described(t, n.DescribeTopic(map[string]string{"retention.ms": "1"}, 1), "retention.ms"),
		`"1" null=false from 1: retention.ms="1"/1 log.retention.ms="5"/3 log.retention.hours="2"/4 log.retention.hours="168"/5`; got != want {
		t.Errorf("topic: %s\nwant %s", got, want)
	}
	if got, want := described(t, n.DescribeTopic(map[string]string{"cleanup.policy": "compact, delete"}, 1), "cleanup.policy"),
		`"compact,delete" null=false from 1: cleanup.policy="compact,delete"/1 log.cleanup.policy=""/3 log.cleanup.policy="delete"/5`; got != want {
		t.Errorf("topic: %s\nwant %s", got, want)
	}
	if again, err := n.With(Dynamic{}); err != nil || again.MessageMaxBytes != 1000 {
		t.Errorf("taken back: %v", err)
	}
	if _, err := c.With(Dynamic{Broker: map[string]string{"log.retention.ms": "0"}}); err == nil {
		t.Error("a retention of 0 is taken")
	}
}

// What does not fit a node switches off nothing else.
func TestMisfitsAreLeftOut(t *testing.T) {
	live := NewLive(load(t, Sources{Flags: set("group.consumer.max.assignment.interval.ms=2000")}))
	const interval = "group.consumer.assignment.interval.ms"
	err := live.Set(Dynamic{ClusterDefault: map[string]string{interval: "3000", "log.retention.ms": "0"}, Broker: map[string]string{"message.max.bytes": "1000"}})
	if err == nil || live.Topic(nil).MaxMessageBytes != 1000 {
		t.Errorf("max.message.bytes is %d, %v", live.Topic(nil).MaxMessageBytes, err)
	}
	for name, want := range map[string]string{interval: "1000", "log.retention.ms": "604800000"} {
		if v, _ := live.Config().Lookup(name); v.Text != want {
			t.Errorf("%s is %q", name, v.Text)
		}
	}
}

// A setting may not fit because of a property of the start. It alone is left out then.
func TestOneMisfitLeavesOutNoOther(t *testing.T) {
	live := NewLive(load(t, Sources{Flags: set("listeners=SASL_PLAINTEXT://:9092", "sasl.enabled.mechanisms=PLAIN")}))
	err := live.Set(Dynamic{ClusterDefault: map[string]string{"log.retention.ms": "-1"}, Broker: map[string]string{"message.max.bytes": "1000", "sasl.enabled.mechanisms": "OAUTHBEARER"}})
	if err == nil {
		t.Error("OAUTHBEARER fits without an identity provider")
	}
	for name, want := range map[string]string{"log.retention.ms": "-1", "message.max.bytes": "1000", "sasl.enabled.mechanisms": "PLAIN"} {
		if v, _ := live.Config().Lookup(name); v.Text != want {
			t.Errorf("%s is %q, want %q", name, v.Text, want)
		}
	}
}

// A broker's own value that does not fit leaves the one for all brokers in force.
func TestMisfitLeavesTheValueForAll(t *testing.T) {
	const interval = "group.consumer.assignment.interval.ms"
	live := NewLive(load(t, Sources{}))
	if err := live.Set(Dynamic{ClusterDefault: map[string]string{interval: "2000"}, Broker: map[string]string{interval: "99000"}}); err == nil {
		t.Error("99000 exceeds nothing")
	}
	if v, _ := live.Config().Lookup(interval); v.Text != "2000" {
		t.Errorf("it is %q", v.Text)
	}
}

// What was set before a start that it does not fit, or for a listener that has gone since, hinders no change of other settings.
func TestOldSettingsHinderNoChange(t *testing.T) {
	const gone, interval, rate = "listener.name.gone.max.connections", "group.consumer.assignment.interval.ms", "follower.replication.throttled.rate"
	live := NewLive(load(t, Sources{}))
	all := map[string]string{interval: "99000"}
	if err := live.Set(Dynamic{ClusterDefault: all, Broker: map[string]string{gone: "5"}}); err == nil {
		t.Error("99000 exceeds nothing")
	}
	for _, tt := range []struct {
		all, broker map[string]string
		want        string
	}{
		{all, map[string]string{gone: "5", rate: "1"}, "<nil>"},
		{map[string]string{interval: "99000", rate: "1"}, map[string]string{gone: "5"}, "<nil>"},
		{map[string]string{interval: "2000"}, map[string]string{gone: "5"}, "<nil>"},
		{all, nil, "<nil>"},
		{all, map[string]string{gone: "6"}, gone + ": this broker has no listener GONE"},
		{map[string]string{interval: "98000"}, map[string]string{gone: "5"}, "group.consumer.max.assignment.interval.ms=15000"},
	} {
		if err := live.CheckBroker(Dynamic{ClusterDefault: tt.all, Broker: tt.broker}); !strings.Contains(fmt.Sprint(err), tt.want) {
			t.Errorf("%v, %v: %v, want %s", tt.all, tt.broker, err, tt.want)
		}
	}
}

// Where partitions have replicas, what leaders and the controller must agree on comes from the cluster alone, and an unset replication factor follows
// the number of nodes.
func TestSharedProperties(t *testing.T) {
	live := NewLive(load(t, Sources{Flags: set("min.insync.replicas=3", "unclean.leader.election.enable=true", "offsets.topic.replication.factor=5")}))
	for _, tt := range []struct {
		d                       Dynamic
		minISR, unclean, factor string
		overruled               int
	}{
		{Dynamic{}, "3", "true", "1", 0},
		{Dynamic{Nodes: 2, ClusterDefault: map[string]string{"unclean.leader.election.enable": "true"}}, "1", "true", "2", 1},
		{Dynamic{Nodes: 5, ClusterDefault: map[string]string{"min.insync.replicas": "2"}, Broker: map[string]string{"unclean.leader.election.enable": "true"}}, "2", "false", "3", 2},
	} {
		if err := live.Set(tt.d); err != nil {
			t.Fatal(err)
		}
		shown := live.DescribeBroker()
		for name, want := range map[string]string{
			"min.insync.replicas": tt.minISR, "unclean.leader.election.enable": tt.unclean, "default.replication.factor": tt.factor, "offsets.topic.replication.factor": "5",
		} {
			if got := described(t, shown, name); !strings.HasPrefix(got, `"`+want+`"`) {
				t.Errorf("%+v: %s is %s, want %s", tt.d, name, got, want)
			}
		}
		if got := live.Overruled(); len(got) != tt.overruled {
			t.Errorf("%+v: overruled: %v", tt.d, got)
		}
	}
	const unclean = "unclean.leader.election.enable"
	if got, want := described(t, live.DescribeBroker(), unclean), `"false" null=false from 5: `+unclean+`="false"/5`; got != want {
		t.Errorf("set for this broker alone: %s\nwant %s", got, want)
	}
}

// TestAWayInIsLeft: a dynamic setting that would let no client connect is refused, because no client could change it again.
func TestAWayInIsLeft(t *testing.T) {
	c := load(t, Sources{})
	const perIP, overrides = "max.connections.per.ip", "max.connections.per.ip.overrides"
	for _, x := range []struct {
		set  map[string]string
		fits bool
	}{
		{map[string]string{perIP: "0"}, false},
		{map[string]string{perIP: "0", overrides: "10.0.0.7:0"}, false},
		{map[string]string{perIP: "0", overrides: "10.0.0.7:0,10.0.0.8:1"}, true},
	} {
		for _, d := range []Dynamic{{Broker: x.set}, {ClusterDefault: x.set}} {
			if err := NewLive(c).CheckBroker(d); (err == nil) != x.fits {
				t.Errorf("%v: %v", d, err)
			}
		}
	}
	if err := KindBroker.Check("max.connections", "0"); err == nil {
		t.Error("max.connections=0 is taken")
	}
	if err := KindBroker.Check("log.retention.ms", " "); err == nil || err.Error() != "log.retention.ms: is not an integer" {
		t.Errorf("log.retention.ms without a value: %v", err)
	}
	if n, err := c.With(Dynamic{ClusterDefault: map[string]string{"max.connections": "0"}}); err != nil || n.MaxConnections == 0 {
		t.Errorf("a cluster that has max.connections=0 from before lets nobody in (%v)", err)
	}
}

// No secret leaves the process: not in a description, not in an error.
func TestSecretsAreNotShown(t *testing.T) {
	const keys = "sasl.oauthbearer.jwks.endpoint.url"
	c := load(t, Sources{Flags: set("delegation.token.secret.key=geheim", keys+"=https://me:geheim@example.org/keys")})
	if s := fmt.Sprintf("%+v", c.DescribeBroker()); strings.Contains(s, "geheim") || !strings.Contains(s, "https://me:xxxxx@example.org/keys") {
		t.Error("a password is described, or not the rest of its URL")
	}
	for text, want := range map[string]string{
		"https://example.org/keys": "https://example.org/keys", "https://me@example.org/keys": "https://me@example.org/keys",
		"https://me:geheim%@example.org/keys": "***", "https:/me:geheim@example.org/keys": "***", "me:geheim@example.org": "***",
	} {
		if got := Lookup("listener.name.a." + keys).shown(text); got != want {
			t.Errorf("%s is shown as %s", text, got)
		}
	}
	if s := fmt.Sprintf("%+v", DescribeClusterDefault(map[string]string{"ssl.keystore.password": "geheim"})); strings.Contains(s, "geheim") {
		t.Error("a password is described")
	}
}

// What is not shown as read-only can be set at run time, some of it for single listeners alone.
func TestReadOnlyIsTold(t *testing.T) {
	for _, e := range load(t, Sources{}).DescribeBroker() {
		p := e.Property
		err := p.ChangeableAt(false)
		if err != nil && strings.HasPrefix(p.Name, "ssl.") {
			err = Lookup("listener.name.a." + p.Name).ChangeableAt(false)
		}
		if e.ReadOnly != (err != nil) {
			t.Errorf("%s is shown as read-only: %v, and setting it ends with %v", p.Name, e.ReadOnly, err)
		}
	}
}

// Properties of Kafka that have another form here are shown. To set one is an error that names the property to set instead.
func TestOtherForms(t *testing.T) {
	for _, p := range KindBroker.Properties() {
		if p.Instead == "" {
			continue
		}
		if _, err := Load(Sources{Flags: set(p.Name + "=1")}); err == nil || !strings.Contains(err.Error(), p.Instead) {
			t.Errorf("%s: %v", p.Name, err)
		}
		if err := p.ChangeableAt(false); err == nil {
			t.Errorf("%s can be changed", p.Name)
		}
	}
}

// A default for one listener is described like others, and numbers are written as Java writes them.
func TestDescribedAsByKafka(t *testing.T) {
	const name = "listener.name.external.max.connections"
	if list := DescribeClusterDefault(map[string]string{name: "100"}); len(list) != 1 || list[0].Property.Name != name || list[0].Value != "100" {
		t.Errorf("%+v", list)
	}
	c := load(t, Sources{})
	for text, want := range map[string]string{"1": "1.0", "0.25": "0.25"} {
		if got := described(t, c.DescribeTopic(map[string]string{"min.cleanable.dirty.ratio": text}, 1), "min.cleanable.dirty.ratio"); !strings.HasPrefix(got, `"`+want+`"`) {
			t.Errorf("%s is described as %s", text, got)
		}
	}
}
