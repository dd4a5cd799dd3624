package s3

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/objectstore/storetest"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

const secret = "hunter2hunter2"

var staticKey = objectstore.Options{AccessKeyID: "STATIC", SecretKey: secret}

// serveIdentities mocks the services that issue credentials. The key IDs name the service.
func serveIdentities(mux *http.ServeMux) {
	issue := func(id, header, want string) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			if r.Header.Get(header) != want {
				w.WriteHeader(http.StatusUnauthorized)
				return
			}
			fmt.Fprintf(w, `{"Code":"Success","AccessKeyId":%q,"SecretAccessKey":%q,"Token":"session","Expiration":"2100-01-01T00:00:00Z"}`, id, secret)
		}
	}
	const roles = "/latest/meta-data/iam/security-credentials/"
	mux.HandleFunc("PUT /latest/api/token", func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "v2") })
	mux.HandleFunc(roles+"{$}", func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "role") })
	mux.Handle(roles+"role", issue("INSTANCE", "X-Aws-Ec2-Metadata-Token", "v2"))
	mux.Handle("/pod", issue("POD", "Authorization", "jwt"))
	mux.HandleFunc(googleTokenPath, func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Metadata-Flavor") != "Google" {
			w.WriteHeader(http.StatusForbidden)
			return
		}
		fmt.Fprintf(w, `{"access_token":%q,"expires_in":3599,"token_type":"Bearer"}`, secret)
	})
	mux.HandleFunc("POST /{$}", assumeRole)
	mux.HandleFunc("POST /sts", func(w http.ResponseWriter, r *http.Request) {
		const namespace = `xmlns="https://sts.amazonaws.com/doc/2011-06-15/"`
		if r.FormValue("WebIdentityToken") != "jwt" || r.FormValue("RoleArn") != "broker" {
			w.WriteHeader(http.StatusForbidden)
			fmt.Fprintf(w, `<ErrorResponse %s><Error><Code>AccessDenied</Code><Message>Not authorized</Message></Error></ErrorResponse>`, namespace)
			return
		}
		fmt.Fprintf(w, `<AssumeRoleWithWebIdentityResponse %s><AssumeRoleWithWebIdentityResult><Credentials>
			<AccessKeyId>WEB</AccessKeyId><SecretAccessKey>%s</SecretAccessKey><SessionToken>session</SessionToken>
			<Expiration>2100-01-01T00:00:00Z</Expiration></Credentials></AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>`,
			namespace, secret)
	})
}

// assumeRole issues a key whose ID names the caller's key and the role.
func assumeRole(w http.ResponseWriter, r *http.Request) {
	const namespace = `xmlns="https://sts.amazonaws.com/doc/2011-06-15/"`
	_, credential, _ := strings.Cut(r.Header.Get("Authorization"), "Credential=")
	caller, _, _ := strings.Cut(credential, "/")
	if r.FormValue("RoleArn") == "admin" || r.FormValue("RoleSessionName") == "" {
		w.WriteHeader(http.StatusForbidden)
		fmt.Fprintf(w, `<ErrorResponse %s><Error><Code>AccessDenied</Code><Message>Not authorized</Message></Error></ErrorResponse>`, namespace)
		return
	}
	fmt.Fprintf(w, `<AssumeRoleResponse %s><AssumeRoleResult><Credentials><AccessKeyId>%s+%s</AccessKeyId>
		<SecretAccessKey>%s</SecretAccessKey><SessionToken>session</SessionToken><Expiration>2100-01-01T00:00:00Z</Expiration>
		</Credentials></AssumeRoleResult></AssumeRoleResponse>`, namespace, caller, r.FormValue("RoleArn")+r.FormValue("ExternalId"), secret)
}

// open returns the driver on a mock, in an environment whose only AWS variables are the given ones. In their values
// and in the options, MOCK stands for the mock's URL. The bucket's responses have an ETag unless it removes that.
func open(t *testing.T, o objectstore.Options, variables string, bucket http.HandlerFunc) objectstore.Store {
	t.Helper()
	mux := http.NewServeMux()
	mux.HandleFunc("/bucket/", func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("ETag", `"1"`)
		bucket(w, r)
	})
	serveIdentities(mux)
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)

	isolate(t, strings.ReplaceAll("EC2_METADATA_SERVICE_ENDPOINT=MOCK ENDPOINT_URL_STS=MOCK/sts "+variables, "MOCK", server.URL))
	u := objectstore.URL{Scheme: objectstore.SchemeS3, Bucket: "bucket"}
	if o.MetadataURL != "" {
		u.Scheme, o.MetadataURL = objectstore.SchemeGCS, strings.ReplaceAll(o.MetadataURL, "MOCK", server.URL)
	}
	o.Endpoint = server.URL
	s, err := Open(u, o, vfs.OS{})
	if err != nil {
		t.Fatal(err)
	}
	storetest.Confine(s.(*store).transport, server.Listener.Addr())
	return s
}

// isolate replaces the AWS variables and files of the user with variables, whose names omit AWS_.
func isolate(t *testing.T, variables string) {
	for _, entry := range os.Environ() {
		if name, _, _ := strings.Cut(entry, "="); strings.HasPrefix(name, "AWS_") {
			t.Setenv(name, "")
		}
	}
	t.Setenv("HOME", t.TempDir())
	t.Setenv("USERPROFILE", t.TempDir())
	for entry := range strings.FieldsSeq(variables) {
		name, value, _ := strings.Cut(entry, "=")
		t.Setenv("AWS_"+name, value)
	}
}

// The mock's instance metadata always works, so a source that fell through to it would not fail.
func TestCredentialSources(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	for name, content := range map[string]string{
		"token":   "jwt",
		"profile": "\ufeff[default]\r\naws_access_key_id=PROFILE\r\naws_secret_access_key=" + secret + "\r\n[empty]\r\n",
		"roles": `[default]
role_arn = broker
source_profile = keys
[profile keys]
aws_access_key_id = KEYS
aws_secret_access_key = ` + secret + `
[profile chained]
role_arn = reader
external_id = -7
source_profile = default
[profile self]
role_arn = broker
source_profile = self
aws_access_key_id = SELF
aws_secret_access_key = ` + secret + `
[profile instance]
role_arn = broker
credential_source = Ec2InstanceMetadata
[profile container]
role_arn = broker
credential_source = EcsContainer
[profile web]
role_arn = broker
web_identity_token_file = token
[profile denied]
role_arn = admin
source_profile = keys
[profile cycle]
role_arn = broker
source_profile = cycle
[profile alone]
role_arn = broker
`,
		"malformed": "[default]\naws_secret_access_key " + secret,
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct{ name, variables, key, failure string }{
		{"variables", "ACCESS_KEY_ID=ENV SECRET_ACCESS_KEY=" + secret, "ENV", ""},
		{"half of the variables", "ACCESS_KEY_ID=ENV", "", "AWS_SECRET_ACCESS_KEY"},
		{"web identity", "WEB_IDENTITY_TOKEN_FILE=token ROLE_ARN=broker", "WEB", ""},
		{"denied role", "WEB_IDENTITY_TOKEN_FILE=token ROLE_ARN=admin", "", "Not authorized"},
		{"missing token", "WEB_IDENTITY_TOKEN_FILE=absent ROLE_ARN=broker", "", "open absent"},
		{"profile", "SHARED_CREDENTIALS_FILE=profile", "PROFILE", ""},
		{"profile without keys", "SHARED_CREDENTIALS_FILE=profile PROFILE=empty", "", "profile empty"},
		{"malformed profile", "SHARED_CREDENTIALS_FILE=malformed", "", "delimiter"},
		{"role", "CONFIG_FILE=roles", "KEYS+broker", ""},
		{"chained roles", "CONFIG_FILE=roles PROFILE=chained", "KEYS+broker+reader-7", ""},
		{"role of the profile's keys", "CONFIG_FILE=roles PROFILE=self", "SELF+broker", ""},
		{"role of the instance", "CONFIG_FILE=roles PROFILE=instance", "INSTANCE+broker", ""},
		{"role of an absent container", "CONFIG_FILE=roles PROFILE=container", "", "no credential endpoint"},
		{"role of a web identity", "CONFIG_FILE=roles PROFILE=web", "WEB", ""},
		{"denied role of a profile", "CONFIG_FILE=roles PROFILE=denied", "", "assume the role admin: Not authorized"},
		{"cycle of roles", "CONFIG_FILE=roles PROFILE=cycle", "", "forms a cycle"},
		{"role without a source", "CONFIG_FILE=roles PROFILE=alone", "", "needs a source_profile"},
		{"disabled file", "CONFIG_FILE=" + os.DevNull + " SHARED_CREDENTIALS_FILE=profile", "PROFILE", ""},
		{"pod identity", "CONTAINER_CREDENTIALS_FULL_URI=MOCK/pod CONTAINER_AUTHORIZATION_TOKEN_FILE=token", "POD", ""},
		{"denied pod", "CONTAINER_CREDENTIALS_FULL_URI=MOCK/pod", "", "401"},
		{"instance", "", "INSTANCE", ""},
		{"instance metadata disabled", "EC2_METADATA_DISABLED=True", "", "AWS_EC2_METADATA_DISABLED"},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := open(t, objectstore.Options{}, c.variables, func(_ http.ResponseWriter, r *http.Request) {
				if got := r.Header.Get("Authorization"); c.key == "" || !strings.Contains(got, "Credential="+c.key+"/") {
					t.Errorf("the store received a request with the authorization %q", got)
				}
			})
			err := objectstore.PutBytes(t.Context(), s, "a", []byte("x"))
			if text := fmt.Sprint(err); (err == nil) != (c.failure == "") || !strings.Contains(text, c.failure) || strings.Contains(text, secret) {
				t.Errorf("got %v, want %q and no secret", err, c.failure)
			}
		})
	}
}

func TestAnOverloadedSourceOfCredentialsIsRetried(t *testing.T) {
	for status, want := range map[int]bool{http.StatusServiceUnavailable: true, http.StatusTooManyRequests: true, http.StatusForbidden: false} {
		// The mock passes all requests below /bucket/ to the handler.
		s := open(t, objectstore.Options{}, "CONTAINER_CREDENTIALS_FULL_URI=MOCK/bucket/pod", func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(status)
		})
		err := objectstore.PutBytes(t.Context(), s, "a", []byte("x"))
		transient, retried := errors.AsType[*objectstore.TransientError](err)
		if err == nil || retried != want || retried && !strings.Contains(transient.Error(), "cannot get credentials") {
			t.Errorf("status %d: error %v, retried %t", status, err, retried)
		}
	}
}

func TestGoogleIdentity(t *testing.T) {
	for address, failure := range map[string]string{"MOCK": "", "MOCK/absent": "the Google metadata server: it responded with 404"} {
		s := open(t, objectstore.Options{MetadataURL: address}, "ACCESS_KEY_ID=ENV", func(_ http.ResponseWriter, r *http.Request) {
			if got := r.Header.Get("Authorization"); failure != "" || got != "Bearer "+secret {
				t.Errorf("the store received a request with the authorization %q", got)
			}
		})
		err := objectstore.PutBytes(t.Context(), s, "a", []byte("x"))
		if (err == nil) != (failure == "") || !strings.Contains(fmt.Sprint(err), failure) {
			t.Errorf("%s: got %v, want %q", address, err, failure)
		}
	}
}

func TestDeniedCredentialsAreRenewedEarly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var calls atomic.Int32
		s := &store{identity: newIdentity(source{"a test", func(*credentials.CredContext) (credentials.Value, error) {
			calls.Add(1)
			return credentials.Value{AccessKeyID: "id", SecretAccessKey: secret, Expiration: time.Now().Add(time.Hour)}, nil
		}}, nil)}
		for range 5 {
			if err := s.identity.refresh(t.Context()); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
			if err := s.explain(minio.ErrorResponse{StatusCode: http.StatusUnauthorized}); !errors.Is(err, objectstore.ErrDenied) {
				t.Fatal(err)
			}
			time.Sleep(retryInterval / 2)
		}
		if calls.Load() != 3 {
			t.Errorf("%d retrievals in two retry intervals, want 3", calls.Load())
		}
	})
}

func TestCredentialsOutlastAnOutageOfTheirSource(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var calls atomic.Int32
		var down atomic.Bool
		id := newIdentity(source{"a test", func(*credentials.CredContext) (credentials.Value, error) {
			if calls.Add(1); down.Load() {
				return credentials.Value{}, errors.New("down")
			}
			return credentials.Value{AccessKeyID: "id", SecretAccessKey: secret, Expiration: time.Now().Add(time.Hour)}, nil
		}}, nil)
		for i, step := range []struct {
			after       time.Duration
			down, fails bool
			calls       int32
		}{
			{calls: 1},
			{after: 29 * time.Minute, calls: 1},
			{after: 2 * time.Minute, down: true, calls: 2},
			{after: time.Second, down: true, calls: 2},
			{after: 30 * time.Minute, down: true, fails: true, calls: 3},
			{calls: 4},
		} {
			time.Sleep(step.after)
			down.Store(step.down)
			err := id.refresh(t.Context())
			synctest.Wait()
			if (err != nil) != step.fails || calls.Load() != step.calls {
				t.Errorf("step %d: got %v after %d calls, want %+v", i, err, calls.Load(), step)
			}
		}
	})
}

func TestUploadHeaders(t *testing.T) {
	o := staticKey
	o.EncryptionKey = "alias/kafka"
	s := open(t, o, "REGION=eu-west-3 ACCESS_KEY_ID=ENV", func(_ http.ResponseWriter, r *http.Request) {
		for _, want := range [][2]string{
			{"Content-Md5", "kAFQmDzST7DWlj99KOF/cg=="},
			{"X-Amz-Server-Side-Encryption", "aws:kms"},
			{"X-Amz-Server-Side-Encryption-Aws-Kms-Key-Id", "alias/kafka"},
			{"Authorization", "=STATIC/"},
			{"Authorization", "/eu-west-3/s3/"},
			{"Authorization", "content-md5;"},
		} {
			if got := r.Header.Get(want[0]); !strings.Contains(got, want[1]) {
				t.Errorf("%s is %q, want %q", want[0], got, want[1])
			}
		}
	})
	if err := objectstore.PutBytes(t.Context(), s, "a", []byte("abc")); err != nil {
		t.Fatal(err)
	}
}

func TestAnUploadRevealsVersioning(t *testing.T) {
	for id, want := range map[string]bool{"": false, "null": false, "3HL4kqtJ": true} {
		o := staticKey
		o.Versioned = new(atomic.Bool)
		o.Versioned.Store(!want)
		s := open(t, o, "", func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("X-Amz-Version-Id", id) })
		if err := objectstore.PutBytes(t.Context(), s, "a", []byte("abc")); err != nil || o.Versioned.Load() != want {
			t.Errorf("version %q: got %v and %v", id, o.Versioned.Load(), err)
		}
	}
}

func TestErrorsNameTheRemedy(t *testing.T) {
	for _, c := range []struct {
		status     int
		body, want string
	}{
		{400, "<Error><Code>AuthorizationHeaderMalformed</Code><Region>eu-west-3</Region></Error>", "remote.storage.region=eu-west-3"},
		{403, "<Error><Code>RequestTimeTooSkewed</Code></Error>", "clock"},
		{400, "<Error><Code>InvalidToken</Code><Message>bad " + secret + "</Message></Error>", "bad ***"},
		{403, "<Error><Code>InvalidObjectState</Code></Error>", "the object is archived; restore it"},
		{403, "<Error><Code>RetentionPolicyNotMet</Code></Error>", "the object is locked"},
		{409, "<Error><Code>ObjectLockedByBucketPolicy</Code></Error>", "the object is locked"},
		{400, "Client sent an HTTP request to an HTTPS server.", "HTTPS server"},
		{200, "the whole object", "ignored the requested range"},
		{200, "", "the object is truncated"},
	} {
		s := open(t, staticKey, "", func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Last-Modified", http.TimeFormat)
			w.WriteHeader(c.status)
			io.WriteString(w, c.body)
		})
		if _, err := s.Get(t.Context(), "a", 2, 2); !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("got %v, want %q", err, c.want)
		}
	}
}

func TestAListingCanceledBetweenPagesFails(t *testing.T) {
	s := open(t, staticKey, "", func(w http.ResponseWriter, _ *http.Request) {
		io.WriteString(w, `<ListBucketResult><IsTruncated>true</IsTruncated><NextContinuationToken>n</NextContinuationToken>
			<Contents><Key>a</Key></Contents></ListBucketResult>`)
	})
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var last error
	for _, last = range s.List(ctx, "") {
		cancel()
	}
	if !errors.Is(last, context.Canceled) {
		t.Errorf("the listing ended with %v", last)
	}
}
