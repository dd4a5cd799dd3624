package state

import (
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// TestTree compares every earlier copy of a tree with a map, after all changes.
func TestTree(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	randomKey := func() string { return strconv.FormatInt(rng.Int64N(80), 3) }
	trees, models := []tree[int]{{}}, []map[string]int{{}}
	for i := range 1000 {
		next, model, key, keep := trees[i], maps.Clone(models[i]), randomKey(), rng.IntN(3) > 0
		next.set(key, i+1, keep)
		model[key] = i + 1
		if !keep {
			delete(model, key)
		}
		trees, models = append(trees, next), append(models, model)
	}
	for i, model := range models {
		key := randomKey()
		prefix := key[:rng.IntN(len(key)+1)]
		var want []int
		for _, k := range slices.Sorted(maps.Keys(model)) {
			if strings.HasPrefix(k, prefix) {
				want = append(want, model[k])
			}
		}
		if got := slices.Collect(trees[i].under(prefix)); !slices.Equal(got, want) || trees[i].get(key) != model[key] || trees[i].len() != len(model) {
			t.Fatalf("copy %d has %v under %q, %d at %q and %d keys; want %v", i, got, prefix, trees[i].get(key), key, trees[i].len(), model)
		}
	}
}
