package s3

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/minio/minio-go/v7/pkg/credentials"
	"gopkg.in/ini.v1"

	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

const maxProfileFile = 1 << 20

// profiles provides the credentials of the profiles in the shared AWS files. The client reads keys, SSO and
// credential_process, but ignores role_arn.
type profiles struct {
	fs     vfs.FS
	region string
}

// sharedFile returns the path in a variable, or else that of a file in ~/.aws. It is empty without a home directory.
func sharedFile(variable, name string) string {
	home, err := os.UserHomeDir()
	if env(variable) != "" || err != nil {
		return env(variable)
	}
	return filepath.Join(home, ".aws", name)
}

// configured reports whether the environment has a profile to use.
func (p profiles) configured() bool {
	if env("AWS_PROFILE") != "" || env("AWS_SHARED_CREDENTIALS_FILE") != "" {
		return true
	}
	// A service may have no access to its home directory.
	hasKeys, _ := vfs.Exists(p.fs, sharedFile("AWS_SHARED_CREDENTIALS_FILE", "credentials"))
	settings, _ := p.load("default")
	return hasKeys || settings["role_arn"] != ""
}

func (p profiles) source() source {
	name := cmp.Or(env("AWS_PROFILE"), "default")
	return source{"the AWS profile " + name, func(cc *credentials.CredContext) (credentials.Value, error) {
		return p.retrieve(cc, name, nil)
	}}
}

// load returns the settings of a profile. Those in the credentials file take precedence.
func (p profiles) load(name string) (map[string]string, error) {
	configSections := []string{"profile " + name}
	if name == "default" {
		configSections = []string{name, "profile " + name}
	}
	settings := map[string]string{}
	err := errors.Join(
		p.read(settings, sharedFile("AWS_CONFIG_FILE", "config"), configSections...),
		p.read(settings, sharedFile("AWS_SHARED_CREDENTIALS_FILE", "credentials"), name))
	return settings, err
}

// read adds sections of a file, which need not exist, to settings.
func (p profiles) read(settings map[string]string, path string, sections ...string) error {
	info, err := p.fs.Stat(path)
	if errors.Is(err, fs.ErrNotExist) || info.Special { // /dev/null disables a file
		return nil
	}
	content, err := vfs.ReadNamed(p.fs, path, maxProfileFile)
	if err != nil {
		return err
	}
	file, err := ini.Load(content)
	if err != nil {
		return fmt.Errorf("%s: %w", path, withoutQuotes(err))
	}
	for _, section := range sections {
		maps.Copy(settings, file.Section(section).KeysHash())
	}
	return nil
}

// retrieve returns the credentials of a profile. dependents are the profiles whose source_profile has led to it.
func (p profiles) retrieve(cc *credentials.CredContext, name string, dependents []string) (credentials.Value, error) {
	settings, err := p.load(name)
	switch {
	case err != nil:
		return credentials.Value{}, err
	case settings["role_arn"] == "", len(dependents) > 0 && settings["aws_access_key_id"] != "": // as in the AWS SDKs
		return ownCredentials(cc, name)
	case slices.Contains(dependents, name):
		return credentials.Value{}, fmt.Errorf("source_profile forms a cycle through the profile %s", name)
	case settings["mfa_serial"] != "":
		return credentials.Value{}, errors.New("mfa_serial needs a person to enter codes, so a node cannot use it")
	case settings["web_identity_token_file"] != "":
		role := &credentials.IAM{Endpoint: stsEndpoint(p.region)}
		role.EKSIdentity.TokenFile, role.EKSIdentity.RoleARN = settings["web_identity_token_file"], settings["role_arn"]
		role.EKSIdentity.RoleSessionName = settings["role_session_name"]
		return role.RetrieveWithCredContext(cc)
	}
	var caller credentials.Value
	switch parent, named := settings["source_profile"], settings["credential_source"]; {
	case parent != "" && named != "":
		err = errors.New("source_profile and credential_source cannot be combined")
	case parent != "":
		caller, err = p.retrieve(cc, parent, append(dependents, name))
	case named == "":
		caller, err = ownCredentials(cc, name)
	case credentialSources[named] == nil:
		err = errors.New("credential_source must be Environment, EcsContainer or Ec2InstanceMetadata")
	default:
		caller, err = credentialSources[named]().retrieve(cc)
	}
	if err != nil {
		return credentials.Value{}, err
	}
	return p.assumeRole(cc, settings, caller)
}

func (p profiles) assumeRole(cc *credentials.CredContext, settings map[string]string, caller credentials.Value) (credentials.Value, error) {
	if caller.AccessKeyID == "" || caller.SecretAccessKey == "" {
		return credentials.Value{}, errors.New("role_arn needs a source_profile or credential_source that has credentials")
	}
	seconds, err := strconv.Atoi(cmp.Or(settings["duration_seconds"], "3600"))
	if err != nil {
		return credentials.Value{}, errors.New("duration_seconds is not a number")
	}
	role := credentials.STSAssumeRole{STSEndpoint: stsEndpoint(p.region), Options: credentials.STSAssumeRoleOptions{
		AccessKey: caller.AccessKeyID, SecretKey: caller.SecretAccessKey, SessionToken: caller.SessionToken,
		Location: p.region, DurationSeconds: seconds, RoleARN: settings["role_arn"], ExternalID: settings["external_id"],
		RoleSessionName: cmp.Or(settings["role_session_name"], "chronik"),
	}}
	value, err := role.RetrieveWithCredContext(cc)
	if err != nil {
		// A response to a wrong signature quotes the request, with its session token.
		reason := objectstore.Redact(err.Error(), caller.SecretAccessKey, caller.SessionToken)
		return credentials.Value{}, fmt.Errorf("assume the role %s: %s", settings["role_arn"], reason)
	}
	return value, nil
}

// ownCredentials returns the credentials of a profile, without its role.
func ownCredentials(cc *credentials.CredContext, name string) (credentials.Value, error) {
	value, err := (&credentials.FileAWSCredentials{Profile: name}).RetrieveWithCredContext(cc)
	if _, unreadable := errors.AsType[*fs.PathError](err); err != nil && !unreadable {
		err = withoutQuotes(err)
	}
	return value, err
}

// withoutQuotes shortens an error of the parser. It quotes the malformed line, which may contain the secret.
func withoutQuotes(err error) error {
	reason, _, _ := strings.Cut(err.Error(), ":")
	reason, _, _ = strings.Cut(reason, " from ")
	return errors.New(reason)
}
