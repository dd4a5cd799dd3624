//go:build synctests

package testcluster

// GroupsInFakeTime reports whether a kgo client can be a member of a consumer group in a bubble.
const GroupsInFakeTime = true
