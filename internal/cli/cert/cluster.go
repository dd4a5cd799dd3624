package cert

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/chronik-stream/chronik/internal/cli/command"
)

// Stores returns the paths of a node's key store and trust store in a directory of certificates.
func Stores(dir string, node int32) (keyStore, trustStore string) {
	return filepath.Join(dir, nodeFile(node)), filepath.Join(dir, caFile)
}

// CreateForCluster creates what dir lacks of a CA and a certificate for the hosts of each node, and lists the new files
// on out. It replaces nothing, so it can be repeated after an error.
func CreateForCluster(out io.Writer, dir string, hosts map[int32][]string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	m := &maker{Globals: &command.Globals{Env: &command.Env{Out: out}}, dir: dir, days: caDays}
	nodes := slices.DeleteFunc(slices.Sorted(maps.Keys(hosts)), func(id int32) bool { return m.has(nodeFile(id)) })
	if !m.has(caFile) && len(nodes) == len(hosts) { // a new CA would not match existing certificates
		if err := m.createCA(); err != nil {
			return err
		}
	}
	if len(nodes) > 0 && !m.has(caKeyFile) { // a node with a second CA could not join the others
		return fmt.Errorf("%s has certificates, but not the CA's key; copy %s and this node's node-N.pem from the node that created them, "+
			"or put %s back to issue the missing certificates", dir, caFile, caKeyFile)
	}
	m.days = leafDays
	for _, id := range nodes {
		if err := m.issueNode(id, hosts[id]); err != nil {
			return err
		}
	}
	return nil
}

// IsCopy reports whether dir has a node's stores but not the CA's key, as on a node to which they were copied.
func IsCopy(dir string, node int32) bool {
	m := &maker{dir: dir}
	return m.has(caFile) && m.has(nodeFile(node)) && !m.has(caKeyFile)
}

func (m *maker) has(name string) bool {
	_, err := os.Lstat(m.path(name))
	return !errors.Is(err, fs.ErrNotExist)
}
