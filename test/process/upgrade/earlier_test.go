// Package upgrade upgrades nodes and data directories of earlier releases to this version, and checks that nothing is lost.
package upgrade

import (
	"testing"

	"github.com/chronik-stream/chronik/test/harness/proctest"
)

// release is a version from which clusters are upgraded.
type release struct{ version, commit string }

var (
	v010 = release{"0.1.0", "7361e5c"} // no replication, users or ACLs
	v020 = release{"0.2.0", "9e9b268"}
	v030 = release{"0.3.0", "ba93b65c"} // write-ahead log, transactions, all group types
	v040 = release{"0.4.0", "185e7c8c"} // tiering, backup, schemas, mirrors, import; its binary reports 0.3.0
)

// binary returns the release's chronik-server, which is built once from the history of this clone.
func (r release) binary(t *testing.T) string {
	t.Helper()
	bin, err := proctest.BinaryAt(r.commit)
	if err != nil {
		t.Fatal(err)
	}
	return bin
}
