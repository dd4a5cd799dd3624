package azure

import (
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/objectstore/storetest"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

const secret = "hunter2hunter2"

// serveIdentities mocks Microsoft Entra and the managed identity endpoint of App Service. Entra fails its first request.
func serveIdentities(mux *http.ServeMux) {
	mux.HandleFunc("/tenant/v2.0/.well-known/openid-configuration", func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(w, `{"token_endpoint":"%[1]s/token","authorization_endpoint":"%[1]s/authorize","issuer":"%[1]s/v2.0"}`, "https://"+r.Host+"/tenant")
	})
	var throttled atomic.Bool
	mux.HandleFunc("POST /tenant/token", func(w http.ResponseWriter, r *http.Request) {
		switch {
		case !throttled.Swap(true):
			w.WriteHeader(http.StatusServiceUnavailable)
		case r.FormValue("client_id") != "broker":
			http.Error(w, `{"error":"invalid_client"}`, http.StatusUnauthorized)
		case r.FormValue("client_assertion") == "jwt":
			io.WriteString(w, `{"access_token":"workload","expires_in":3600}`)
		case r.FormValue("client_secret") == secret:
			io.WriteString(w, `{"access_token":"principal","expires_in":3600}`)
		}
	})
	mux.HandleFunc("/managed", func(w http.ResponseWriter, _ *http.Request) {
		io.WriteString(w, `{"access_token":"managed","expires_in":3600}`)
	})
}

// open returns a store on a mock with a private CA, in an environment whose only Azure variables are the given ones.
func open(t *testing.T, o objectstore.Options, variables string, blobs http.HandlerFunc) objectstore.Store {
	t.Helper()
	mux := http.NewServeMux()
	mux.Handle("/account/container/", blobs)
	mux.Handle("/account/container", blobs)
	serveIdentities(mux)
	server := httptest.NewTLSServer(mux)
	t.Cleanup(server.Close)

	t.Chdir(t.TempDir())
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	for name, content := range map[string]string{"token": "jwt", "ca.pem": "\ufeff" + strings.ReplaceAll(string(ca), "\n", "\r\n")} {
		if err := os.WriteFile(name, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, entry := range os.Environ() {
		if name, _, _ := strings.Cut(entry, "="); strings.HasPrefix(name, "AZURE_") {
			t.Setenv(name, "")
		}
	}
	t.Setenv("IDENTITY_ENDPOINT", server.URL+"/managed")
	t.Setenv("IDENTITY_HEADER", "header")
	for entry := range strings.FieldsSeq("AUTHORITY_HOST=" + server.URL + " TENANT_ID=tenant " + variables) {
		name, value, _ := strings.Cut(entry, "=")
		t.Setenv("AZURE_"+name, value)
	}
	o.Endpoint, o.CAFile = server.URL+"/account", "ca.pem"
	s, err := Open(objectstore.URL{Scheme: objectstore.SchemeAzure, Bucket: "container"}, o, vfs.OS{})
	if err != nil {
		t.Fatal(err)
	}
	storetest.Confine(s.(*store).transport, server.Listener.Addr())
	return s
}

// The mock's managed identity always works, so an identity that fell through to it would not fail.
func TestIdentities(t *testing.T) {
	for _, c := range []struct{ name, variables, token, failure string }{
		{"workload", "FEDERATED_TOKEN_FILE=token CLIENT_ID=broker", "workload", ""},
		{"missing token", "FEDERATED_TOKEN_FILE=absent CLIENT_ID=broker", "", "open absent"},
		{"incomplete workload", "FEDERATED_TOKEN_FILE=token CLIENT_ID=broker TENANT_ID=", "", "tenant"},
		{"principal", "CLIENT_ID=broker CLIENT_SECRET=" + secret, "principal", ""},
		{"denied principal", "CLIENT_ID=other CLIENT_SECRET=" + secret, "", "invalid_client"},
		{"managed", "", "managed", ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := open(t, objectstore.Options{EncryptionKey: "scope"}, c.variables, func(w http.ResponseWriter, r *http.Request) {
				for name, want := range map[string]string{
					"Authorization": "Bearer " + c.token, "Content-MD5": "kAFQmDzST7DWlj99KOF/cg==", "X-Ms-Encryption-Scope": "scope",
				} {
					if got := r.Header.Get(name); got != want {
						t.Errorf("%s is %q, want %q", name, got, want)
					}
				}
				w.WriteHeader(http.StatusCreated)
			})
			err := objectstore.PutBytes(t.Context(), s, "a", []byte("abc"))
			if text := fmt.Sprint(err); (err == nil) != (c.failure == "") || !strings.Contains(text, c.failure) || strings.Contains(text, secret) {
				t.Errorf("got %v, want %q and no secret", err, c.failure)
			}
		})
	}
}

func TestErrorsOmitTheSignature(t *testing.T) {
	s := open(t, objectstore.Options{Token: "?sv=1&sig=" + secret}, "", func(w http.ResponseWriter, r *http.Request) {
		if r.FormValue("sig") != secret {
			t.Errorf("%s lacks the signature", r.URL)
		}
		if strings.HasSuffix(r.URL.Path, "disconnect") {
			panic(http.ErrAbortHandler)
		}
		http.Error(w, r.URL.String(), http.StatusForbidden)
	})
	for _, key := range []string{"disconnect", "deny"} {
		if err := s.Delete(t.Context(), key); err == nil || strings.Contains(err.Error(), secret) {
			t.Errorf("%s: got %v", key, err)
		}
	}
}

func TestOnlyTheStoreReportsAMissingBlob(t *testing.T) {
	for _, c := range []struct {
		status    int
		code      string
		cause     error
		transient bool
	}{
		{status: 404, code: "BlobNotFound", cause: objectstore.ErrNotFound},
		{status: 409, code: "BlobImmutableDueToPolicy", cause: objectstore.ErrLocked},
		{status: 409, code: "BlobArchived", cause: objectstore.ErrArchived},
		{status: 503, code: "ServerBusy", transient: true},
		{status: 404, transient: true},
		{status: 200, transient: true},
	} {
		s := open(t, objectstore.Options{Token: "sig=x"}, "", func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("X-Ms-Error-Code", c.code)
			w.Header().Set("Retry-After", "7")
			w.Header().Set("ETag", `"1"`)
			w.WriteHeader(c.status)
			io.WriteString(w, "a page")
		})
		_, err := s.Get(t.Context(), "a", 0, 1)
		retry, transient := errors.AsType[*objectstore.TransientError](err)
		if transient != c.transient || transient && retry.RetryAfter != 7*time.Second || !transient && !errors.Is(err, c.cause) ||
			errors.Is(err, objectstore.ErrNotFound) != (c.code == "BlobNotFound") {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}

func TestAListingContinuesAtTheFailedPage(t *testing.T) {
	var attempts atomic.Int32
	s := open(t, objectstore.Options{Token: "sig=x"}, "", func(w http.ResponseWriter, r *http.Request) {
		const page = "<EnumerationResults><Blobs><Blob><Name>%s</Name></Blob></Blobs><NextMarker>%s</NextMarker></EnumerationResults>"
		if r.FormValue("marker") == "" {
			fmt.Fprintf(w, page, "a", "second")
			return
		}
		switch attempts.Add(1) {
		case 1:
			io.WriteString(w, "<html>maintenance</html>")
		case 2:
			io.WriteString(w, "<html>invalid XML<br></html>")
		default:
			fmt.Fprintf(w, page, "b", "")
		}
	})
	var keys string
	for info, err := range objectstore.WithRetries(s, time.Minute).List(t.Context(), "") {
		if err != nil {
			t.Fatal(err)
		}
		keys += info.Key
	}
	if keys != "ab" {
		t.Errorf("listed %q", keys)
	}
}

func TestAListingOmitsDirectories(t *testing.T) {
	s := open(t, objectstore.Options{Token: "sig=x"}, "", func(w http.ResponseWriter, _ *http.Request) {
		const blob = "<Blob><Name>%s</Name><Properties><ResourceType>%s</ResourceType></Properties></Blob>"
		fmt.Fprintf(w, "<EnumerationResults><Blobs>"+blob+blob+"</Blobs></EnumerationResults>", "a", "directory", "a/b", "file")
	})
	var keys string
	for info, err := range s.List(t.Context(), "") {
		if err != nil {
			t.Fatal(err)
		}
		keys += info.Key
	}
	if keys != "a/b" {
		t.Errorf("listed %q", keys)
	}
}
