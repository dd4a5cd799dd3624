package client

import "github.com/twmb/franz-go/pkg/kadm"

// CurrentReplica finds a partition in the directories of one broker. Unlike LookupPartition, it never returns the
// future replica of a move between directories.
func CurrentReplica(dirs kadm.DescribedLogDirs, topic string, partition int32) (kadm.DescribedLogDirPartition, bool) {
	for _, d := range dirs {
		if p, ok := d.Topics[topic][partition]; ok && !p.IsFuture {
			return p, true
		}
	}
	return kadm.DescribedLogDirPartition{}, false
}
