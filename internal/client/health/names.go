package health

import (
	"fmt"
	"strings"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/metadata"
)

// somePartitions names a few partitions, such as orders-0. It only counts those of internal topics, which would
// otherwise fill the list, unless there are no others.
func somePartitions(names []string) string {
	var users []string
	for _, name := range names {
		if !isInternal(name[:max(strings.LastIndexByte(name, '-'), 0)]) {
			users = append(users, name)
		}
	}
	if len(users) == 0 || len(users) == len(names) {
		return client.Some(names)
	}
	return fmt.Sprintf("%s, plus %d of internal topics", client.Some(users), len(names)-len(users))
}

// compareTopics orders topics by name, with the internal ones last.
func compareTopics(a, b string) int {
	switch {
	case isInternal(a) == isInternal(b):
		return strings.Compare(a, b)
	case isInternal(a):
		return 1
	}
	return -1
}

func isInternal(topic string) bool {
	_, reserved := metadata.ReservedBy(topic)
	return reserved
}
