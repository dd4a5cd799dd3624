package kafkaconf

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"path/filepath"
	"strings"

	"github.com/chronik-stream/chronik/internal/config"
)

const (
	aivenPlugin   = "io.aiven.kafka.tieredstorage.RemoteStorageManager"
	aivenBackends = "io.aiven.kafka.tieredstorage.storage."
)

// translateTiering derives the object store from the settings of Kafka's storage plugin. It translates all of them or
// none. A plugin without an equivalent never prevents the start; the node rejects tiering instead.
func (s *Set) translateTiering() {
	class := s.inputs[config.StoragePlugin]
	if class.Text == "" || s.Text(config.StoreURL) != "" || !isTrue(s.Text(config.TieringEnable)) {
		return
	}
	prefix := cmp.Or(strings.TrimSpace(s.Text("remote.log.storage.manager.impl.prefix")), "rsm.config.")
	p := &plugin{set: s, prefix: prefix, derived: config.Inputs{}}
	switch strings.TrimSpace(class.Text) {
	case config.LocalTieredStorage:
		p.directory("dir")
	case aivenPlugin:
		p.aiven()
	default:
		p.fail(fmt.Errorf("the storage plugin %s is not supported; set %s instead", config.Redacted(class.Text), config.StoreURL))
	}
	if p.validate(); p.err != nil {
		class.Untranslated = p.err
		s.inputs[config.StoragePlugin] = class
		s.mark(class.Origin, config.Ignored, "Topics cannot be tiered: "+p.err.Error())
	} else {
		s.mark(class.Origin, config.Translated, "tiered storage is built in")
		for _, name := range p.read {
			s.take(name)
		}
		for name, in := range p.derived {
			s.Fill(name, in.Text, in.Origin)
		}
	}
	for _, name := range s.names() {
		if strings.HasPrefix(name, prefix) && config.Lookup(name) == nil {
			s.Ignore(name, "It configures Kafka's storage plugin")
		}
	}
}

func isTrue(text string) bool { return strings.EqualFold(strings.TrimSpace(text), "true") }

// plugin collects the translation of a storage plugin's settings. Its methods take their names without the prefix.
type plugin struct {
	set     *Set
	prefix  string
	read    []string
	derived config.Inputs
	err     error // the first obstacle
}

func (p *plugin) fail(err error) { p.err = cmp.Or(p.err, err) }

func (p *plugin) unsupported(name, remedy string) {
	p.fail(&config.Error{Name: p.prefix + name, Why: "is not supported", Hint: remedy})
}

func (p *plugin) get(name string) string {
	in := p.set.inputs[p.prefix+name]
	if in.Missing != nil {
		p.fail(&config.Error{Name: p.prefix + name, Why: in.Missing.Error()})
	}
	p.read = append(p.read, p.prefix+name)
	return strings.TrimSpace(in.Text)
}

func (p *plugin) require(name string) string {
	text := p.get(name)
	if text == "" {
		p.fail(&config.Error{Name: p.prefix + name, Why: "is required", Hint: "set it, or set " + config.StoreURL})
	}
	return text
}

// derive sets a property to text, which follows from the setting from.
func (p *plugin) derive(from, property, text string) {
	if text != "" {
		p.derived[property] = config.Input{Text: text, Origin: p.set.inputs[p.prefix+from].Origin}
	}
}

func (p *plugin) rename(from, property string) { p.derive(from, property, p.get(from)) }

func (p *plugin) directory(name string) {
	dir, err := filepath.Abs(p.require(name))
	p.fail(err)
	u := url.URL{Scheme: "file", Path: "/" + strings.TrimPrefix(filepath.ToSlash(dir), "/")}
	p.derive(name, config.StoreURL, u.String())
}

func (p *plugin) bucket(scheme, name string) {
	p.derive(name, config.StoreURL, strings.TrimSuffix(scheme+"://"+p.require(name)+"/"+strings.Trim(p.get("key.prefix"), "/"), "/"))
}

func (p *plugin) aiven() {
	if isTrue(p.get("encryption.enabled")) {
		p.unsupported("encryption.enabled", "remove it and use server-side encryption (remote.storage.encryption.key.id)")
	}
	if format := p.get("segment.format"); format != "" && !strings.EqualFold(format, "kafka") {
		p.unsupported("segment.format", "remove it to tier without Iceberg tables")
	}
	p.rename("upload.rate.limit.bytes.per.second", "remote.log.manager.copy.max.bytes.per.second")
	switch p.require("storage.backend.class") {
	case aivenBackends + "s3.S3Storage":
		p.s3()
	case aivenBackends + "gcs.GcsStorage":
		p.bucket("gs", "storage.gcs.bucket.name")
		p.rename("storage.gcs.endpoint.url", "remote.storage.endpoint.url")
	case aivenBackends + "azure.AzureBlobStorage":
		p.azure()
	case aivenBackends + "filesystem.FileSystemStorage":
		p.directory("storage.root")
	default:
		p.unsupported("storage.backend.class", "use the S3, GCS, Azure or file system backend")
	}
	if p.get("storage.proxy.host") != "" {
		p.unsupported("storage.proxy.host", "remove it and set the environment variable HTTPS_PROXY")
	}
}

// awsProviders matches the credential providers whose sources the S3 driver also reads.
var awsProviders = patterns(`*.DefaultCredentialsProvider *.EnvironmentVariableCredentialsProvider *.ProfileCredentialsProvider
	*.WebIdentityTokenFileCredentialsProvider *.ContainerCredentialsProvider *.InstanceProfileCredentialsProvider`)

func (p *plugin) s3() {
	p.bucket("s3", "storage.s3.bucket.name")
	p.rename("storage.s3.region", "remote.storage.region")
	p.rename("storage.s3.endpoint.url", "remote.storage.endpoint.url")
	p.rename("storage.aws.access.key.id", "remote.storage.access.key.id")
	p.rename("storage.aws.secret.access.key", "remote.storage.secret.key")
	p.rename("storage.aws.session.token", "remote.storage.token")
	const pathStyle, provider, file = "storage.s3.path.style.access.enabled", "storage.aws.credentials.provider.class", "storage.aws.credentials.file"
	styles := map[string]string{"true": "path", "false": "virtual"}
	p.derive(pathStyle, "remote.storage.addressing.style", styles[strings.ToLower(p.get(pathStyle))])
	if class := p.get(provider); class != "" && !awsProviders.MatchString(class) {
		p.unsupported(provider, "remove it to use an access key or the AWS identity of the environment")
	}
	if p.get(file) != "" {
		p.unsupported(file, "remove it and set the environment variable AWS_SHARED_CREDENTIALS_FILE")
	}
}

func (p *plugin) azure() {
	p.bucket("azure", "storage.azure.container.name")
	p.rename("storage.azure.account.name", "remote.storage.azure.account")
	p.rename("storage.azure.account.key", "remote.storage.secret.key")
	p.rename("storage.azure.sas.token", "remote.storage.token")
	p.rename("storage.azure.endpoint.url", "remote.storage.endpoint.url")

	const connection = "storage.azure.connection.string"
	parts := map[string]string{}
	for part := range strings.SplitSeq(p.get(connection), ";") {
		key, value, _ := strings.Cut(strings.TrimSpace(part), "=")
		parts[strings.ToLower(key)] = value
	}
	endpoint := parts["blobendpoint"]
	if suffix := parts["endpointsuffix"]; endpoint == "" && suffix != "" {
		endpoint = cmp.Or(parts["defaultendpointsprotocol"], "https") + "://" + parts["accountname"] + ".blob." + suffix
	}
	p.derive(connection, "remote.storage.azure.account", parts["accountname"])
	p.derive(connection, "remote.storage.secret.key", parts["accountkey"])
	p.derive(connection, "remote.storage.token", parts["sharedaccesssignature"])
	p.derive(connection, "remote.storage.endpoint.url", endpoint)
}

// checkedWithStore matches the properties that package config checks against each other when a node has a store.
var checkedWithStore = patterns(`remote.storage.* log.retention.* log.local.retention.* log.remote.copy.lag.*`)

// validate loads the derived properties on trial, so that they cannot make the real configuration invalid.
func (p *plugin) validate() {
	_, err := config.Load(config.Sources{Translator: func(trial config.Inputs, _ []config.Foreign) ([]config.Note, config.Errors) {
		maps.Copy(trial, p.derived)
		for name, in := range p.set.inputs {
			if checkedWithStore.MatchString(name) {
				trial[name] = in
			}
		}
		return nil, nil
	}})
	if all, ok := errors.AsType[config.Errors](err); ok {
		p.fail(all[0])
	}
}
