package integration

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/test/harness/proctest"
)

// TestTheLimitOfAContainer runs the binary where the control groups are those of a container of 256 MiB: nine tenths are for it.
func TestTheLimitOfAContainer(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("runs processes")
	}
	bin, err := proctest.Binary()
	if err != nil {
		t.Fatal(err)
	}
	private := []string{"--mount"}
	if os.Geteuid() != 0 {
		private = append(private, "--map-root-user")
	}
	if out, err := exec.Command("unshare", append(private, "true")...).CombinedOutput(); err != nil {
		t.Skipf("SKIPPED, NOT TESTED: this system gives no mount namespace to this user: %v: %s", err, out)
	}
	const inside = `set -e
mount -t tmpfs tmpfs /sys/fs/cgroup
mkdir /sys/fs/cgroup/memory
echo 268435456 > /sys/fs/cgroup/memory.max
echo 268435456 > /sys/fs/cgroup/memory/memory.limit_in_bytes
exec "$0" config show memory.limit`
	out, err := exec.Command("unshare", append(private, "sh", "-c", inside, bin)...).CombinedOutput()
	if err != nil || !strings.Contains(string(out), "241591905") {
		t.Errorf("%v: %s", err, out)
	}
}
