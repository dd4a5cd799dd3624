package backup

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/chronik-stream/chronik/internal/tier/manifest"
)

// The points of a restored or forked cluster need the tiered objects that it has yet to copy. No leader audits those, and
// their store may be another one. If they are lost or that store is unavailable, the points are partial, and continue.

var errBorrowed = errors.New("not yet copied from the original cluster, and unreadable there")

func borrowedFault(cause error) error { return fmt.Errorf("%w: %w", errBorrowed, cause) }

func clusterPrefixOf(key string) string { return key[:strings.IndexByte(key, '/')+1] }

// listLenders continues the audit's listing with the other clusters that have some of the missing keys. It returns the
// number of their objects.
func (c *coordinator) listLenders(ctx context.Context, missing map[string]int64, marked map[string]bool) (listed time.Duration) {
	lenders := map[string]error{}
	for key := range missing {
		lenders[clusterPrefixOf(key)] = nil
	}
	delete(lenders, manifest.ClusterPrefix(c.catalog.state.Cluster))
	for prefix := range lenders {
		for info, err := range c.store.List(ctx, prefix) {
			if err != nil {
				lenders[prefix] = err
				break
			}
			if key, isMarker := strings.CutSuffix(info.Key, corruptSuffix); isMarker {
				marked[key] = true
			}
			if info.Size >= missing[info.Key] {
				delete(missing, info.Key)
			}
			listed++
		}
	}
	c.auditor.lenders = lenders
	return listed
}

// recheckBorrowed is recheck for an object of another cluster.
func (c *coordinator) recheckBorrowed(ctx context.Context, key string) error {
	err := c.auditor.lenders[clusterPrefixOf(key)]
	if err == nil {
		err = c.recheck(ctx, key)
	}
	if err != nil {
		return borrowedFault(err)
	}
	return nil
}

// missesLender reports whether the last listing has left borrowed objects unchecked, so that the next point needs another.
func (a *auditor) missesLender() bool {
	for _, err := range a.lenders {
		if err != nil {
			return true
		}
	}
	for _, h := range a.histories {
		if errors.Is(h.fault, errBorrowed) {
			return true
		}
	}
	return false
}
