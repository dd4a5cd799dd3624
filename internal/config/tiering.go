package config

import (
	"encoding/base64"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/chronik-stream/chronik/internal/objectstore"
)

// Names that the translation of Kafka's storage plugins shares with this package.
const (
	StoreURL           = storePrefix + "url"
	TieringEnable      = "remote.log.storage.system.enable"
	StoragePlugin      = "remote.log.storage.manager.class.name"
	LocalTieredStorage = "org.apache.kafka.server.log.remote.storage.LocalTieredStorage"

	storePrefix       = "remote.storage."
	googleMetadataURL = "http://metadata.google.internal"
)

// Tiering holds the broker settings of tiered storage.
type Tiering struct {
	Options objectstore.Options // as configured; Store reports whether they apply
	Enabled bool                // remote.log.storage.system.enable

	TaskInterval       time.Duration // remote.log.manager.task.interval.ms
	RetryBackoff       time.Duration // remote.log.manager.task.retry.backoff.ms
	RetryBackoffMax    time.Duration // remote.log.manager.task.retry.backoff.max.ms
	Copiers            int32         // remote.log.manager.copier.thread.pool.size
	CopyBytesPerSecond int64         // remote.log.manager.copy.max.bytes.per.second
	SweepInterval      time.Duration // remote.storage.sweep.interval.ms

	VerifyRecords       bool  // remote.storage.verify.records.enable
	ScrubBytesPerSecond int64 // remote.storage.scrub.bytes.per.second

	CacheBytes             int64         // remote.storage.cache.bytes
	Readers                int32         // remote.log.reader.threads
	FetchBytesPerSecond    int64         // remote.log.manager.fetch.max.bytes.per.second
	FetchMaxWait           time.Duration // remote.fetch.max.wait.ms
	ListOffsetsTimeout     time.Duration // remote.list.offsets.request.timeout.ms
	FollowerFromLastTiered bool          // follower.fetch.last.tiered.offset.enable

	Untranslated string // why Kafka's storage plugin has no equivalent
}

// ErrNoStore reports that a node is not configured for tiered storage.
var ErrNoStore = errors.New("no object store is configured; set " + StoreURL)

// Store returns the node's object store, or the reason why the node rejects tiering.
func (t Tiering) Store() (objectstore.Options, error) {
	switch {
	case t.Untranslated != "":
		return objectstore.Options{}, errors.New(t.Untranslated)
	case t.Options.URL == "":
		return objectstore.Options{}, ErrNoStore
	case !t.Enabled:
		return objectstore.Options{}, errors.New(TieringEnable + " is false; remove it or set it to true")
	}
	return t.Options, nil
}

func isOfTiering(name string) bool {
	return strings.HasPrefix(name, "remote.") || strings.HasPrefix(name, "log.remote.") ||
		strings.HasPrefix(name, "log.local.") || strings.Contains(name, ".tiered.")
}

func (c *Config) completeTiering() {
	plugin, t := c.found[StoragePlugin], &c.Tiering
	switch {
	case t.Options.URL != "":
		t.Options.CreateDir = strings.TrimSpace(plugin.Text) == LocalTieredStorage // as that plugin does
		if !c.Given(TieringEnable) {
			t.Enabled = true
			c.fill(TieringEnable, StoreURL)
		}
	case plugin.Untranslated != nil:
		t.Untranslated = plugin.Untranslated.Error()
	}
}

// storeSchemes lists the stores to which a setting applies. The others must reject it: silently ignoring a request
// for encryption, for example, would be unsafe.
var storeSchemes = []struct{ name, schemes string }{
	{"endpoint.url", "s3 gs azure"},
	{"region", "s3 gs"},
	{"addressing.style", "s3 gs"},
	{"truststore.location", "s3 gs azure"},
	{"azure.account", "azure"},
	{"access.key.id", "s3 gs"},
	{"secret.key", "s3 gs azure"},
	{"token", "s3 azure"},
	{"gcs.metadata.url", "gs"},
	{"encryption.type", "s3"},
	{"encryption.key.id", "s3 azure"},
}

func (c *Config) checkStore() *Error {
	return c.checkStoreOptions(c.Tiering.Options, StoreURL, storePrefix)
}

// checkStoreOptions checks a store whose URL is the property urlName, and whose other properties start with prefix.
func (c *Config) checkStoreOptions(o objectstore.Options, urlName, prefix string) *Error {
	if o.URL == "" {
		return nil
	}
	u, _ := objectstore.ParseURL(o.URL) // the property's limit has checked it
	for _, s := range storeSchemes {
		if v, ok := c.Lookup(prefix + s.name); ok && v.Text != v.Property.Default && !slices.Contains(strings.Fields(s.schemes), u.Scheme) {
			return storeError(prefix+s.name, fmt.Sprintf("does not apply to %s:// stores", u.Scheme), "remove it")
		}
	}
	if u.Scheme == objectstore.SchemeAzure {
		return checkAzureStore(o, prefix)
	}
	endpoint, err := objectstore.ParseEndpoint(o.Endpoint)
	switch {
	case err == nil && endpoint.Path != "":
		return storeError(prefix+"endpoint.url", "must not have a path", "put the bucket and prefix into "+urlName)
	case o.AccessKeyID != "" && o.MetadataURL != "":
		return storeError(prefix+"gcs.metadata.url", "cannot be combined with an HMAC key", "remove it or the key")
	case o.AccessKeyID == "" && o.MetadataURL == "" && u.Scheme == objectstore.SchemeGCS:
		return storeError(prefix+"access.key.id", "is required for gs:// stores without a workload identity",
			"set it and "+prefix+"secret.key to an HMAC key, or on Google Cloud set "+prefix+"gcs.metadata.url="+googleMetadataURL)
	case o.AccessKeyID == "" && o.SecretKey+o.Token != "":
		return storeError(prefix+"access.key.id", "is required with a secret key or token", "set it")
	case o.AccessKeyID != "" && o.SecretKey == "":
		return storeError(prefix+"secret.key", "is required with "+prefix+"access.key.id", "set both, or neither to use the AWS identity of the environment")
	case o.Encryption == "sse-s3" && o.EncryptionKey != "":
		return storeError(prefix+"encryption.key.id", "does not apply to sse-s3", "remove it, or set remote.storage.encryption.type=sse-kms")
	}
	return nil
}

var azureAccount = regexp.MustCompile(`^[a-z0-9]{3,24}$`)

func checkAzureStore(o objectstore.Options, prefix string) *Error {
	_, err := base64.StdEncoding.DecodeString(o.SecretKey)
	switch {
	case o.Account == "" && (o.Endpoint == "" || o.SecretKey != ""):
		return storeError(prefix+"azure.account", "is required for azure:// stores", "set it to the name of the storage account")
	case o.Account != "" && !azureAccount.MatchString(o.Account):
		return storeError(prefix+"azure.account", "is not the name of a storage account", "use 3 to 24 lowercase letters and digits")
	case o.SecretKey != "" && o.Token != "":
		return storeError(prefix+"token", "cannot be combined with an Azure account key", "remove it or "+prefix+"secret.key")
	case err != nil:
		return storeError(prefix+"secret.key", "is not an Azure account key, which is in Base64", "use only the AccountKey part of a connection string")
	}
	return nil
}

func storeError(name, why, hint string) *Error {
	return &Error{Name: name, Why: why, Hint: hint}
}

// checkTieringDefaults is not part of complete, which would drop a stored retention setting that does not fit.
func (c *Config) checkTieringDefaults() *Error {
	if c.Tiering.Options.URL == "" {
		return nil
	}
	return c.topic.checkLocalRetention("log.")
}
