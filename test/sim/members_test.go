package sim

import "github.com/chronik-stream/chronik/internal/testutil/testcluster"

// members is how many consumers of a group a schedule has.
var members = map[bool]int{true: 3, false: 0}[testcluster.GroupsInFakeTime]
