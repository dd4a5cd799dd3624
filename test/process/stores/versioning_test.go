package stores

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/testutil/wait"
	"github.com/chronik-stream/chronik/test/harness/proctest"
)

// TestRecoveryFromBucketVersions follows "Recover with bucket versioning" in docs/operations/restore.md.
func TestRecoveryFromBucketVersions(t *testing.T) {
	if os.Getenv("TEST_VERSIONING") == "" {
		t.Skip("set TEST_VERSIONING=1, with minio and rclone on the PATH")
	}
	o := startMinIO(t)
	enableVersioning(t, o)
	store, source := open(t, o), startNode(t, o)
	source.awaitLocalStart("orders", 3)
	source.awaitOutput("backup create", "point")
	source.Kill9()

	// The times of versions may be rounded to seconds, and come from the clock of this machine.
	before := time.Now().Truncate(time.Second).Add(time.Second)
	time.Sleep(time.Until(before.Add(time.Second)))
	objects, err := sizes(t.Context(), store, "")
	must(t, err)
	var tieredKey string
	for key := range objects {
		switch {
		case strings.Contains(key, "/backup/"):
			must(t, store.Delete(t.Context(), key))
		case strings.HasSuffix(key, ".data"):
			tieredKey = key
			fallthrough
		default:
			must(t, objectstore.PutBytes(t.Context(), store, key, []byte("encrypted by an intruder")))
		}
	}
	if out, err := verify(t, o); err == nil {
		t.Fatalf("the point has survived:\n%s", out)
	}

	// Recover the whole store.
	from := "store:" + strings.TrimPrefix(o.URL, "s3://")
	versions := "store,version_at='" + before.UTC().Format(time.RFC3339) + "':" + strings.TrimPrefix(o.URL, "s3://")
	rclone(t, o, "copy", versions, from+"-recovered")
	recovered := o
	recovered.URL += "-recovered"
	if out, err := verify(t, recovered); err != nil {
		t.Fatalf("%v:\n%s", err, out)
	}

	// Recover one object, while a restore waits for it.
	must(t, open(t, recovered).Delete(t.Context(), tieredKey))
	env := append(storeEnv(recovered), "CHRONIK_RESTORE_FROM="+recovered.URL)
	process := proctest.Run(t, proctest.Config{Nodes: 1, Env: env}).Nodes[0]
	restored := node{process, newClient(t, process.Addr())}
	restored.awaitOutput("backup status", "is missing")
	rclone(t, o, "copyto", "--ignore-times", versions+"/"+tieredKey, from+"-recovered/"+tieredKey)
	restored.awaitOutput("backup status", "orders .* restored")
	wait.For(t, "all records", func() error { return restored.read(t.Context(), "orders", 0, 4) })
}

func enableVersioning(t *testing.T, o objectstore.Options) {
	pem, err := os.ReadFile(o.CAFile)
	must(t, err)
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(pem) {
		t.Fatal("the CA file has no certificate")
	}
	client, err := minio.New(strings.TrimPrefix(o.Endpoint, "https://"), &minio.Options{
		Creds: credentials.NewStaticV4(o.AccessKeyID, o.SecretKey, ""), Region: o.Region,
		Secure: true, Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}},
	})
	must(t, err)
	must(t, client.EnableVersioning(t.Context(), bucket))
}

func verify(t *testing.T, o objectstore.Options) ([]byte, error) {
	bin, err := proctest.Binary()
	must(t, err)
	cmd := exec.CommandContext(t.Context(), bin, "backup", "verify", "--store", o.URL)
	cmd.Env = storeEnv(o)
	return cmd.CombinedOutput()
}

// rclone runs a command with the remote "store". It inherits no configuration from the user.
func rclone(t *testing.T, o objectstore.Options, args ...string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "rclone", slices.Concat([]string{"--ca-cert", o.CAFile}, args)...)
	cmd.Env = []string{"HOME=" + t.TempDir()}
	for name, value := range map[string]string{
		"TYPE": "s3", "PROVIDER": "Minio", "ENDPOINT": o.Endpoint, "ACCESS_KEY_ID": o.AccessKeyID, "SECRET_ACCESS_KEY": o.SecretKey,
		"SERVER_SIDE_ENCRYPTION": "aws:kms", "SSE_KMS_KEY_ID": o.EncryptionKey,
	} {
		cmd.Env = append(cmd.Env, "RCLONE_CONFIG_STORE_"+name+"="+value)
	}
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatal(errors.Join(err, errors.New(string(out))))
	}
}
