package schema

// LaterTwins returns the versions whose normal form an earlier version has under another ID. A normalizing lookup cannot
// distinguish such spellings of one schema, so it would change the ID of some producers.
func LaterTwins[V any, ID, Form comparable](versions []V, identify func(V) (ID, Form)) (twins []V) {
	ids := map[Form]ID{}
	for _, v := range versions {
		id, form := identify(v)
		if earlier, found := ids[form]; found && earlier != id {
			twins = append(twins, v)
		}
		ids[form] = id
	}
	return twins
}
