package proctest

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
)

// secure makes keys for the nodes of a cluster, and adds the flags by which they have mutual TLS between them.
func (c *Config) secure(nodes []*Node) error {
	if err := os.MkdirAll(c.Dir, 0o755); err != nil {
		return err
	}
	keys, err := os.MkdirTemp(c.Dir, "keys-") // an earlier cluster may have left its own
	if err != nil {
		return err
	}
	cert := func(args ...string) error {
		if out, err := exec.Command(c.Bin, append([]string{"cert"}, append(args, "--dir", keys)...)...).CombinedOutput(); err != nil {
			return fmt.Errorf("cert %v: %w: %s", args, err, out)
		}
		return nil
	}
	if err := cert("ca"); err != nil {
		return err
	}
	for _, n := range nodes {
		id := strconv.Itoa(n.ID)
		if err := cert("node", "--id", id, "--host", n.Host); err != nil {
			return err
		}
		n.args = append(n.args, "-o", "listener.security.protocol.map=RAFT:SSL", "-o", "ssl.truststore.location="+filepath.Join(keys, "ca.pem"),
			"-o", "listener.name.raft.ssl.keystore.location="+filepath.Join(keys, "node-"+id+".pem"))
	}
	return nil
}
