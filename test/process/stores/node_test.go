package stores

import (
	"context"
	"errors"
	"io"
	"net/http"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/testutil/wait"
	"github.com/chronik-stream/chronik/test/harness/proctest"
)

// node is the binary with a store.
type node struct {
	*proctest.Node
	*client
}

// storeEnv returns the variables with which a node or command uses a store.
func storeEnv(o objectstore.Options) (env []string) {
	for name, value := range map[string]string{
		"URL": o.URL, "ENDPOINT_URL": o.Endpoint, "REGION": o.Region, "TRUSTSTORE_LOCATION": o.CAFile, "AZURE_ACCOUNT": o.Account,
		"ACCESS_KEY_ID": o.AccessKeyID, "SECRET_KEY": o.SecretKey, "ENCRYPTION_KEY_ID": o.EncryptionKey,
	} {
		env = append(env, "CHRONIK_REMOTE_STORAGE_"+name+"="+value)
	}
	return env
}

func runNode(t *testing.T, env []string) node {
	process := proctest.Run(t, proctest.Config{Nodes: 1, Env: env}).Nodes[0]
	return node{process, newClient(t, process.Addr())}
}

// startNode returns a node with a tiered topic.
func startNode(t *testing.T, o objectstore.Options) node {
	n := runNode(t, append(storeEnv(o),
		"CHRONIK_REMOTE_LOG_MANAGER_TASK_INTERVAL_MS=100", "CHRONIK_LOG_RETENTION_CHECK_INTERVAL_MS=100", "CHRONIK_LOG_LEVEL=debug"))
	must(t, n.create("orders", tiered))
	n.produce("orders", 0, 4)
	return n
}

// awaitOutput runs a command until its output matches a pattern, and checks that no output of the node has a secret.
func (n node) awaitOutput(command, pattern string) {
	bin, err := proctest.Binary()
	must(n.t, err)
	var out []byte
	wait.For(n.t, pattern+" in "+command, func() error {
		out, _ = exec.Command(bin, append(strings.Fields(command), "--bootstrap-server", n.Addr())...).CombinedOutput() // fails if unhealthy
		if !regexp.MustCompile(pattern).Match(out) {
			return errors.New(string(out))
		}
		return nil
	})
	n.t.Logf("%s:\n%s", command, out)
	metrics, err := n.Metrics(n.t.Context())
	must(n.t, err)
	outputs := []string{string(out), n.Log(), metrics}
	described, err := n.admin.DescribeBrokerConfigs(n.t.Context(), int32(n.ID))
	must(n.t, err)
	for _, c := range described[0].Configs {
		outputs = append(outputs, c.MaybeValue())
	}
	for _, output := range outputs {
		if showsSecret(output) {
			n.t.Errorf("a secret appears in %s", output)
		}
	}
}

func (n node) awaitConsole(path, pattern string) {
	bin, err := proctest.Binary()
	must(n.t, err)
	addr := "127.0.0.1:" + freePorts(n.t, 1)[0]
	serve(n.t, nil, bin, "console", "--listen", addr, "--allow-anonymous", "--bootstrap-server", n.Addr())
	wait.For(n.t, pattern+" in the console", func() error {
		resp, err := http.Get("http://" + addr + path)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		page, err := io.ReadAll(resp.Body)
		if err == nil && !regexp.MustCompile(pattern).Match(page) {
			err = errors.New(string(page))
		}
		return err
	})
}

// awaitProblem polls the log first, which is cheaper than a command.
func (n node) awaitProblem(cause error) {
	wait.For(n.t, "the log to name the cause", func() error {
		if !strings.Contains(n.Log(), cause.Error()) {
			return cause
		}
		return nil
	})
	n.awaitOutput("cluster status", "(?s): not healthy.*"+cause.Error())
}

func (s suite) binary(t *testing.T) {
	if testing.Short() {
		t.Skip("starts nodes")
	}
	// These start first, because a failure becomes a problem only after some seconds.
	o := s.options
	o.URL = strings.Replace(o.URL, bucket, "absent", 1)
	misconfigured := map[error]node{objectstore.ErrNoBucket: startNode(t, o)}
	if o = s.options; o.SecretKey != "" {
		o.SecretKey = wrongSecret
		misconfigured[objectstore.ErrDenied] = startNode(t, o)
	}

	n := startNode(t, s.options)
	n.awaitLocalStart("orders", 3)
	n.awaitOutput("topic describe orders", `REMOTE +UPLOAD LAG\n.* 1\.8 MiB +0 B`)
	n.awaitConsole("/topics/orders/partitions", `(?s)Remote size.*>1\.8 MiB<`)

	restore := s.truncateDataObjects(t)
	read := make(chan error, 1)
	go func(ctx context.Context) { read <- n.read(ctx, "orders", 0, 4) }(t.Context())
	n.awaitProblem(objectstore.ErrTruncated)
	restore()
	must(t, <-read)

	for cause, n := range misconfigured {
		n.awaitProblem(cause)
		must(t, n.read(t.Context(), "orders", 0, 4))
		_, err := n.admin.DeleteTopic(t.Context(), "orders")
		must(t, err)
		n.awaitOutput("cluster status", "(?s): healthy.*no topic uses")
	}
}

func (s suite) truncateDataObjects(t *testing.T) (restore func()) {
	all, err := sizes(t.Context(), s, "")
	must(t, err)
	intact := map[string][]byte{}
	for key, size := range all {
		if strings.HasSuffix(key, ".data") {
			intact[key], err = objectstore.ReadAll(t.Context(), s, key, size)
			must(t, err)
			must(t, objectstore.PutBytes(t.Context(), s, key, intact[key][:size/2]))
		}
	}
	return func() {
		for key, content := range intact {
			must(t, objectstore.PutBytes(t.Context(), s, key, content))
		}
	}
}
