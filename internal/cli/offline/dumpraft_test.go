package offline

import (
	"fmt"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	metadatav1 "github.com/chronik-stream/chronik/proto/metadata/v1"
)

// Nothing is shown with which a password could be guessed, or a login made up.
func TestCredentialsAreNotDumped(t *testing.T) {
	secret := []byte("secret")
	credential := &metadatav1.ScramCredential{User: "ada", Mechanism: 1, Iterations: 4096, Salt: secret, StoredKey: secret, ServerKey: secret}
	for want, r := range map[string]*metadata.Record{
		"[{user ada} {mechanism SCRAM-SHA-256} {iterations 4096}]": {Kind: &metadatav1.Record_ScramCredential{ScramCredential: credential}},
		"[]": {Kind: &metadatav1.Record_LoginSecret{LoginSecret: &metadatav1.LoginSecret{Secret: secret}}},
	} {
		if got := fmt.Sprint(metadataRecord(r).fields); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

// Earlier versions have kept passwords of key stores among the settings of brokers.
func TestSecretsAreNotDumped(t *testing.T) {
	value := func(s string) *string { return &s }
	got := map[string]string{}
	for _, f := range metadataRecord(&metadata.Record{Kind: &metadatav1.Record_Config{Config: &metadatav1.Config{
		Type: metadatav1.ConfigType_CONFIG_TYPE_BROKER, Name: "1", Entries: []*metadatav1.Config_Entry{
			{Name: "ssl.keystore.password", Value: value("secret")},
			{Name: "listener.name.ssl.ssl.key.password", Value: value("secret")},
			{Name: "log.retention.ms", Value: value("5")},
			{Name: "ssl.key.password"},
		},
	}}}).fields {
		if s, ok := f.value.(*string); ok && s != nil {
			got[f.name] = *s
		}
	}
	want := map[string]string{"ssl.keystore.password": "***", "listener.name.ssl.ssl.key.password": "***", "log.retention.ms": "5"}
	if len(got) != len(want) {
		t.Errorf("the settings are %v", got)
	}
	for name, value := range want {
		if got[name] != value {
			t.Errorf("%s is %q, want %q", name, got[name], value)
		}
	}
}

func TestDumpQuota(t *testing.T) {
	rate, user := 10485760.5, "ada"
	var out strings.Builder
	d := &dump{out: &out}
	if err := d.show(metadataRecord(&metadata.Record{Kind: &metadatav1.Record_ClientQuota{ClientQuota: &metadatav1.ClientQuota{
		Entity: &clusterv1.QuotaEntity{User: &user},
		Values: []*clusterv1.QuotaValue{{Key: "producer_byte_rate", Value: &rate}, {Key: "consumer_byte_rate"}},
	}}})); err != nil {
		t.Fatal(err)
	}
	if want := "  client-quota user=ada producer_byte_rate=10485760.5 consumer_byte_rate=null\n"; out.String() != want {
		t.Errorf("it is shown as %q, want %q", out.String(), want)
	}
}

func TestDumpBroker(t *testing.T) {
	for _, f := range metadataRecord(&metadata.Record{Kind: &metadatav1.Record_Broker{Broker: &metadatav1.Broker{
		Id: 1, Listeners: []*clusterv1.Listener{{Host: "fd00::7", Port: 9092}},
	}}}).fields {
		if got := fieldText(f.value); f.name == "listeners" && got != "[[fd00::7]:9092]" {
			t.Errorf("the listeners are %s", got)
		}
	}
}
