package stores

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/testutil/wait"
	"github.com/chronik-stream/chronik/test/harness/proctest"
)

func TestEveryJobFinishesOverABadLink(t *testing.T) {
	if os.Getenv("TEST_BAD_LINK") == "" {
		t.Skip("needs TEST_BAD_LINK=1, minio on the PATH, and three minutes")
	}
	direct := startMinIO(t)
	store, link := open(t, direct), startGateway(t, direct)
	o := direct
	o.Endpoint, o.CAFile = link.url, ""
	env := append(storeEnv(o), "CHRONIK_BACKUP_ENABLE=true", "CHRONIK_REMOTE_LOG_MANAGER_TASK_INTERVAL_MS=1000",
		"CHRONIK_LOG_RETENTION_CHECK_INTERVAL_MS=100", "CHRONIK_REMOTE_STORAGE_SWEEP_INTERVAL_MS=2000",
		"CHRONIK_REMOTE_STORAGE_REQUEST_TIMEOUT_MS=5000") // less than the backup's upload takes
	records := map[string]int{"history": 10, "recent": 24}
	readAll := func(n node, suffix string) {
		for topic, count := range records {
			must(t, n.read(t.Context(), topic+suffix, 0, int64(count)))
		}
	}

	t.Log("tiering")
	source := runNode(t, env)
	must(t, source.create("history", tiered))
	must(t, source.create("recent", ""))
	for topic, count := range records {
		source.produce(topic, 0, count)
	}
	source.awaitLocalStart("history", records["history"]-1)
	readAll(source, "")

	t.Log("backup and verify")
	source.run(env, "backup create --timeout 2m")
	source.run(env, "backup verify")

	t.Log("cluster restore")
	restored := runNode(t, slices.Concat(env, []string{
		"CHRONIK_REMOTE_STORAGE_URL=" + o.URL + "-restored", "CHRONIK_RESTORE_FROM=" + o.URL,
	}))
	restored.awaitOutput("backup status", "has finished reading the source|the source is no longer needed")
	readAll(restored, "")
	must(t, restored.Stop())

	t.Log("topic restore")
	for topic := range records {
		source.run(env, fmt.Sprintf("backup restore %s --as %[1]s-copy --timeout 2m", topic))
	}
	readAll(source, "-copy")

	t.Log("sweeps")
	for topic := range records {
		deleted, err := source.admin.DeleteTopics(t.Context(), topic, topic+"-copy")
		must(t, errors.Join(err, deleted.Error()))
	}
	must(t, source.alter("", "backup.retention.ms=1"))
	source.run(env, "backup create --timeout 2m")
	wait.For(t, "the sweeps", func() error { return checkNoRecords(t, store) })

	t.Logf("requests by fault: %v", link.counts())
	if faults := link.counts(); len(faults) != 4 {
		t.Errorf("some faults did not occur: %v", faults)
	}
}

// run runs a command against the node, and fails the test unless it succeeds at the first attempt.
func (n node) run(env []string, command string) {
	n.t.Helper()
	bin, err := proctest.Binary()
	must(n.t, err)
	cmd := exec.CommandContext(n.t.Context(), bin, strings.Fields(command)...)
	cmd.Env = slices.Concat(env, []string{"CHRONIK_BOOTSTRAP_SERVER=" + n.Addr()})
	out, err := cmd.CombinedOutput()
	n.t.Logf("%s:\n%s", command, out)
	must(n.t, err)
}

// checkNoRecords returns an error if an object is large enough to contain a record.
func checkNoRecords(t *testing.T, store objectstore.Store) error {
	objects, err := sizes(t.Context(), store, "")
	for key, size := range objects {
		if size >= int64(len(payload)) {
			return fmt.Errorf("%s remains, among %d objects", key, len(objects))
		}
	}
	return err
}
