package manifest

import (
	"cmp"
	"slices"
	"sort"
)

// HeaviestChain returns the candidates whose objects do not overlap and have the greatest weight together, in offset order.
// Among equal objects, it prefers the newest. It sorts all.
func HeaviestChain[T any](all []T, weigh func(T) (Object, int64)) (chain []T) {
	objectOf := func(c T) Object {
		o, _ := weigh(c)
		return o
	}
	slices.SortFunc(all, func(x, y T) int {
		a, b := objectOf(x), objectOf(y)
		return cmp.Or(cmp.Compare(a.End, b.End), cmp.Compare(b.Name.Version, a.Name.Version), cmp.Compare(b.Name.Epoch, a.Name.Epoch),
			cmp.Compare(b.Name.Nonce, a.Name.Nonce))
	})
	preceding := func(o Object) int {
		return sort.Search(len(all), func(i int) bool { return objectOf(all[i]).End > o.Start })
	}
	best := make([]int64, len(all)+1) // the weight that the first n candidates can reach
	for i, c := range all {
		o, weight := weigh(c)
		best[i+1] = max(best[i], best[preceding(o)]+weight)
	}
	for n := len(all); n > 0; {
		if best[n] == best[n-1] {
			n--
			continue
		}
		chain = append(chain, all[n-1])
		n = preceding(objectOf(all[n-1]))
	}
	slices.Reverse(chain)
	return chain
}
