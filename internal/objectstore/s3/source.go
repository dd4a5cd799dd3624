package s3

import (
	"cmp"
	"errors"
	"os"
	"strings"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

// A source provides credentials.
type source struct {
	name     string
	retrieve func(*credentials.CredContext) (credentials.Value, error)
}

// selectSource returns the first source that is configured. Unlike minio-go's chain, it does not try the next source
// when one fails: that would hide the error, and act with another identity or with none.
func selectSource(o objectstore.Options, region string, fsys vfs.FS) source {
	region = cmp.Or(env("AWS_REGION"), region) // the node may reach STS only in its own region
	shared := profiles{fsys, region}
	switch {
	case o.MetadataURL != "":
		return googleIdentity(strings.TrimRight(o.MetadataURL, "/"))
	case o.AccessKeyID != "":
		return static("remote.storage.access.key.id and remote.storage.secret.key", o.AccessKeyID, o.SecretKey, o.Token)
	case env("AWS_ACCESS_KEY_ID") != "" || env("AWS_SECRET_ACCESS_KEY") != "":
		return fromVariables()
	case env("AWS_WEB_IDENTITY_TOKEN_FILE") != "":
		return iam("the web identity (AWS_WEB_IDENTITY_TOKEN_FILE)", stsEndpoint(region))
	case shared.configured():
		return shared.source()
	case inContainer():
		return fromContainer()
	}
	return fromInstance()
}

// credentialSources has the values of a profile's credential_source.
var credentialSources = map[string]func() source{
	"Environment": fromVariables, "EcsContainer": fromContainer, "Ec2InstanceMetadata": fromInstance,
}

func fromVariables() source {
	return static("AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY", env("AWS_ACCESS_KEY_ID"), env("AWS_SECRET_ACCESS_KEY"), env("AWS_SESSION_TOKEN"))
}

func inContainer() bool {
	return env("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI") != "" || env("AWS_CONTAINER_CREDENTIALS_FULL_URI") != ""
}

func fromContainer() source {
	if !inContainer() { // the client would use the instance's role instead
		return unavailable("it names no credential endpoint of a container")
	}
	return iam("the container's credential endpoint", "")
}

func fromInstance() source {
	if strings.EqualFold(env("AWS_EC2_METADATA_DISABLED"), "true") {
		return unavailable("it has no AWS identity, and AWS_EC2_METADATA_DISABLED is set")
	}
	return iam("the EC2 instance metadata", strings.TrimRight(env("AWS_EC2_METADATA_SERVICE_ENDPOINT"), "/"))
}

// env trims the line break that a secret often inherits from a file.
func env(name string) string { return strings.TrimSpace(os.Getenv(name)) }

// iam returns a source for which the client selects the protocol by the environment.
func iam(name, endpoint string) source {
	return source{name, (&credentials.IAM{Endpoint: endpoint}).RetrieveWithCredContext}
}

func static(name, id, secret, token string) source {
	return source{name, func(*credentials.CredContext) (credentials.Value, error) {
		return credentials.Value{AccessKeyID: id, SecretAccessKey: secret, SessionToken: token, SignerType: credentials.SignatureV4}, nil
	}}
}

func unavailable(reason string) source {
	return source{"the environment", func(*credentials.CredContext) (credentials.Value, error) {
		return credentials.Value{}, errors.New(reason)
	}}
}
