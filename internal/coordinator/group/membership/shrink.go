package membership

import "maps"

// Delete removes a key from a map, and rebuilds the map when it has fallen to a quarter of its peak size. A Go map
// never shrinks, so a group would otherwise keep memory that no estimate counts. An empty map becomes nil.
func Delete[K comparable, V any](m *map[K]V, peak *int, key K) {
	const small = 8
	*peak = max(*peak, len(*m))
	switch delete(*m, key); {
	case len(*m) == 0:
		*m, *peak = nil, 0
	case *peak > small && len(*m) <= *peak/4:
		*m, *peak = maps.Collect(maps.All(*m)), 0
	}
}
