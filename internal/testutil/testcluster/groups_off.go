//go:build !synctests

package testcluster

// GroupsInFakeTime reports whether a kgo client can be a member of a consumer group in a bubble. kgo holds mutexes
// across waits, which stops the bubble's clock. With the build tag synctests its mutexes are channels.
const GroupsInFakeTime = false
