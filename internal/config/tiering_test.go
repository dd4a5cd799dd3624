package config

import (
	"fmt"
	"strings"
	"testing"
)

// test/process/stores compares the rules for topics with Apache Kafka's.

func TestStoreSettings(t *testing.T) {
	for given, want := range map[string]string{
		"url=s3://b": "",
		"url=gs://b access.key.id=i secret.key=hunter2":                  "",
		"url=azure://c azure.account=abc token=?sig=hunter2":             "",
		"secret.key=hunter2":                                             "",
		"url=/mnt/tier":                                                  "file:///DIRECTORY",
		"url=s3://id:hunter2/x@b":                                        "must be s3://",
		"url=azure://c?sig=hunter2":                                      "must not contain credentials",
		"url=AccountName=a;AccountKey=hunter2":                           "must be s3://",
		"url=s3://b endpoint.url=minio:9000":                             "https://",
		"url=s3://b endpoint.url=http://minio/b":                         "must not have a path",
		"url=s3://b secret.key=hunter2":                                  "access.key.id: is required",
		"url=s3://b access.key.id=i":                                     "secret.key: is required",
		"url=gs://b gcs.metadata.url=http://127.0.0.1:9":                 "",
		"url=s3://b gcs.metadata.url=http://127.0.0.1:9":                 "does not apply to s3://",
		"url=gs://b gcs.metadata.url=http://127.0.0.1:9 access.key.id=i": "cannot be combined",
		"url=gs://b":                           "HMAC",
		"url=file:///d encryption.type=sse-s3": "does not apply to file://",
		"url=s3://b encryption.type=sse-s3 encryption.key.id=k": "does not apply to sse-s3",
		"url=azure://c": "azure.account: is required",
		"url=azure://c azure.account=abc secret.key=hunter2": "Base64",
	} {
		_, err := Load(Sources{Flags: set(strings.Fields(strings.ReplaceAll(" "+given, " ", " "+storePrefix))...)})
		if text := fmt.Sprint(err); (err == nil) != (want == "") || !strings.Contains(text, want) || strings.Contains(text, "hunter2") {
			t.Errorf("%s: got %v, want %q and no secret", given, err, want)
		}
	}
}

func TestTheStoreURLImpliesTiering(t *testing.T) {
	for given, enabled := range map[string]bool{
		StoreURL + "=s3://b": true, TieringEnable + "=true": false, StoreURL + "=s3://b " + TieringEnable + "=false": false,
	} {
		if _, err := load(t, Sources{Flags: set(strings.Fields(given)...)}).Tiering.Store(); (err == nil) != enabled {
			t.Errorf("%s: got %v", given, err)
		}
	}
}

func TestLocalRetentionOfBrokers(t *testing.T) {
	const tooLong = "log.local.retention.ms=-1"
	load(t, Sources{Flags: set(tooLong, TieringEnable+"=true")}) // earlier releases accept it
	if _, err := Load(Sources{Flags: set(tooLong, StoreURL+"=s3://b")}); err == nil {
		t.Error("a node with a store accepted " + tooLong)
	}

	live := NewLive(load(t, Sources{Flags: set("log.local.retention.ms=2000", StoreURL+"=s3://b")}))
	shorter := Dynamic{ClusterDefault: map[string]string{"log.retention.ms": "1000"}}
	if live.CheckBroker(shorter) == nil {
		t.Error("a retention below the local retention was accepted")
	}
	if err := live.Set(shorter); err != nil || live.Topic(nil).RetentionMillis != 1000 {
		t.Errorf("a stored retention does not apply: %v", err)
	}
}

func TestADefaultPolicyDoesNotCompactTieredTopics(t *testing.T) {
	c, tiered := load(t, Sources{Flags: set("log.cleanup.policy=compact,delete")}), map[string]string{"remote.storage.enable": "true"}
	if topic := c.Topic(tiered); topic.Compacted() || !topic.Deleting() {
		t.Errorf("the policy is %v", topic.CleanupPolicy)
	}
	if CheckTiering(c.Topic(nil), nil, tiered) == nil {
		t.Error("a topic that is compacted by default can enable tiering")
	}
}

func TestTheRelaysStoreUsesTheStoreSettings(t *testing.T) {
	c := load(t, Sources{Flags: set("zone.relay.url=s3://b", "remote.storage.endpoint.url=http://127.0.0.1:9", "remote.storage.access.key.id=i",
		"remote.storage.secret.key=s", "remote.storage.request.timeout.ms=5000", "remote.storage.sweep.interval.ms=5000",
		"remote.storage.verify.records.enable=false")})
	if got := strings.Join(c.WithoutEffect(), " "); got != "remote.storage.verify.records.enable" {
		t.Errorf("reported as without effect: %s", got)
	}
}
