package s3

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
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
	iam := func(name, endpoint string) source {
		return source{name, (&credentials.IAM{Endpoint: strings.TrimRight(endpoint, "/"), Region: region}).RetrieveWithCredContext}
	}
	switch {
	case o.AccessKeyID != "":
		return static("remote.storage.access.key.id and remote.storage.secret.key", o.AccessKeyID, o.SecretKey, o.Token)
	case env("AWS_ACCESS_KEY_ID") != "" || env("AWS_SECRET_ACCESS_KEY") != "":
		return static("AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY", env("AWS_ACCESS_KEY_ID"), env("AWS_SECRET_ACCESS_KEY"), env("AWS_SESSION_TOKEN"))
	case env("AWS_WEB_IDENTITY_TOKEN_FILE") != "":
		return iam("the web identity (AWS_WEB_IDENTITY_TOKEN_FILE)", cmp.Or(env("AWS_ENDPOINT_URL_STS"), env("AWS_ENDPOINT_URL")))
	case env("AWS_PROFILE") != "" || env("AWS_SHARED_CREDENTIALS_FILE") != "" || hasCredentialsFile(fsys):
		return source{"the AWS profile " + cmp.Or(env("AWS_PROFILE"), "default"), fromProfile}
	case env("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI") != "" || env("AWS_CONTAINER_CREDENTIALS_FULL_URI") != "":
		return iam("the container's credential endpoint", "")
	case strings.EqualFold(env("AWS_EC2_METADATA_DISABLED"), "true"):
		return source{"the environment", func(*credentials.CredContext) (credentials.Value, error) {
			return credentials.Value{}, errors.New("it has no AWS identity, and AWS_EC2_METADATA_DISABLED is set")
		}}
	}
	return iam("the EC2 instance metadata", env("AWS_EC2_METADATA_SERVICE_ENDPOINT"))
}

// env trims the line break that a secret often inherits from a file.
func env(name string) string { return strings.TrimSpace(os.Getenv(name)) }

func static(name, id, secret, token string) source {
	return source{name, func(*credentials.CredContext) (credentials.Value, error) {
		return credentials.Value{AccessKeyID: id, SecretAccessKey: secret, SessionToken: token, SignerType: credentials.SignatureV4}, nil
	}}
}

func hasCredentialsFile(fsys vfs.FS) bool {
	home, err := os.UserHomeDir()
	if err != nil {
		return false
	}
	exists, _ := vfs.Exists(fsys, filepath.Join(home, ".aws", "credentials")) // a service may have no access to its home
	return exists
}

func fromProfile(cc *credentials.CredContext) (credentials.Value, error) {
	value, err := new(credentials.FileAWSCredentials).RetrieveWithCredContext(cc)
	if _, unreadable := errors.AsType[*fs.PathError](err); err != nil && !unreadable {
		// After the colon, the parser quotes the malformed line, which may contain the secret.
		reason, _, _ := strings.Cut(err.Error(), ":")
		reason, _, _ = strings.Cut(reason, " from ")
		err = errors.New(reason)
	}
	return value, err
}
