package kafka

import (
	"fmt"
	"testing"
)

// Prepare is New for a test. The nodes are killed when it ends, and a failed test prints the ends of their logs.
func Prepare(t testing.TB, config Config) *Cluster {
	t.Helper()
	if config.Dir == "" {
		config.Dir = t.TempDir()
	}
	c, err := New(config)
	if err != nil {
		t.Fatal(err)
	}
	for _, n := range c.Nodes {
		n.EndWith(t, fmt.Sprint("node ", n.ID))
	}
	return c
}
