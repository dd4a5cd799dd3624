package stores

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/container"
	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/objectstore/azure"
	"github.com/chronik-stream/chronik/internal/objectstore/s3"
	"github.com/chronik-stream/chronik/internal/security/certs/certstest"
	"github.com/chronik-stream/chronik/internal/testutil/wait"
	"github.com/chronik-stream/chronik/test/harness/proctest"
)

const (
	bucket      = "history"
	account     = "test"
	secret      = "Y29ycmVjdCBzZWNyZXQh" // in Base64, for Azure
	wrongSecret = "dGhlIHdyb25nIHNlY3JldCEh"
)

func init() {
	objectstore.Register(objectstore.SchemeS3, s3.Open)
	objectstore.Register(objectstore.SchemeGCS, s3.Open)
	objectstore.Register(objectstore.SchemeAzure, azure.Open)
}

// servers start a store with an empty bucket.
var servers = map[string]func(*testing.T) objectstore.Options{
	"directory": startDirectory, "minio": startMinIO, "seaweedfs": startSeaweedFS, "azurite": startAzurite,
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func freePorts(t *testing.T, n int) (ports []string) {
	t.Helper()
	numbers, err := proctest.FreePorts(n)
	must(t, err)
	for _, number := range numbers {
		ports = append(ports, strconv.Itoa(number))
	}
	return ports
}

// serve runs a server until the test ends. It inherits no configuration from the user.
func serve(t *testing.T, env []string, program string, args ...string) {
	t.Helper()
	cmd := exec.Command(program, args...)
	cmd.Dir = t.TempDir()
	cmd.Env = append(env, "PATH="+os.Getenv("PATH"), "HOME="+cmd.Dir)
	proctest.Start(t, filepath.Base(program), cmd)
}

func startDirectory(t *testing.T) objectstore.Options {
	dir := filepath.Join(t.TempDir(), bucket)
	must(t, os.Mkdir(dir, 0o755))
	return objectstore.Options{URL: "file:///" + strings.TrimPrefix(filepath.ToSlash(dir), "/")}
}

// startMinIO also uses a private CA and server-side encryption.
func startMinIO(t *testing.T) objectstore.Options {
	ca, certs, addr := certstest.New(t, "stores"), t.TempDir(), "127.0.0.1:"+freePorts(t, 1)[0]
	issued := ca.Server("minio")
	for name, content := range map[string][]byte{"public.crt": issued.Cert, "private.key": issued.Key, "ca.pem": ca.PEM} {
		must(t, os.WriteFile(filepath.Join(certs, name), content, 0o600))
	}
	serve(t, []string{
		"MINIO_ROOT_USER=" + account, "MINIO_ROOT_PASSWORD=" + secret, "MINIO_UPDATE=off", "MINIO_BROWSER=off",
		"MINIO_KMS_SECRET_KEY=kafka:" + base64.StdEncoding.EncodeToString(make([]byte, 32)),
	}, "minio", "server", "data", "-S", certs, "--address", addr)
	o := createBucket(t, addr, &minio.Options{Secure: true, Transport: &http.Transport{TLSClientConfig: ca.Trust()}})
	o.CAFile, o.EncryptionKey = filepath.Join(certs, "ca.pem"), "kafka"
	return o
}

func startSeaweedFS(t *testing.T) objectstore.Options {
	args := []string{
		"server", "-dir=.", "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-master.telemetry=false", "-master.volumeSizeLimitMB=256",
		"-volume.max=100", "-s3", "-s3.port.iceberg=0", "-filer.localSocket=filer.sock", "-s3.localSocket=s3.sock",
	}
	ports := freePorts(t, 8)
	for i, service := range []string{"s3", "master", "volume", "filer"} {
		args = append(args, "-"+service+".port="+ports[2*i], "-"+service+".port.grpc="+ports[2*i+1])
	}
	serve(t, []string{"AWS_ACCESS_KEY_ID=" + account, "AWS_SECRET_ACCESS_KEY=" + secret}, "weed", args...)
	return createBucket(t, "127.0.0.1:"+ports[0], &minio.Options{})
}

func createBucket(t *testing.T, addr string, o *minio.Options) objectstore.Options {
	o.Creds, o.Region, o.MaxRetries = credentials.NewStaticV4(account, secret, ""), "us-east-1", 1
	client, err := minio.New(addr, o)
	must(t, err)
	wait.For(t, "the bucket", func() error { return client.MakeBucket(t.Context(), bucket, minio.MakeBucketOptions{}) })
	return objectstore.Options{
		URL: "s3://" + bucket + "/kafka/prod", Endpoint: client.EndpointURL().String(), Region: o.Region, AccessKeyID: account, SecretKey: secret,
	}
}

func startAzurite(t *testing.T) objectstore.Options {
	port := freePorts(t, 1)[0]
	serve(t, []string{"AZURITE_ACCOUNTS=" + account + ":" + secret},
		"azurite-blob", "--blobHost", "127.0.0.1", "--blobPort", port, "--silent", "--disableTelemetry", "--skipApiVersionCheck")
	endpoint := fmt.Sprintf("http://127.0.0.1:%s/%s", port, account)
	key, err := container.NewSharedKeyCredential(account, secret)
	must(t, err)
	client, err := container.NewClientWithSharedKeyCredential(endpoint+"/"+bucket, key, nil)
	must(t, err)
	wait.For(t, "the container", func() error {
		_, err := client.Create(t.Context(), nil)
		return err
	})
	return objectstore.Options{URL: "azure://" + bucket + "/kafka/prod", Endpoint: endpoint, Account: account, SecretKey: secret}
}
