package problem

import (
	"fmt"
	"time"
)

// Clients also derive the following problems from the tagged fields that every release sends. Both sides use these
// constructors, so that Summarize shows each problem once. Other problems are worded where they are detected.

// OfflineLog is a log that its leader cannot use.
func OfflineLog(topic string, partition int32) Problem {
	return Problem{Kind: Logs, Topic: topic, Partition: partition, Message: "offline because the leader cannot use the log files; see the leader's log"}
}

// UnreadableRecords is a log of which its leader cannot read all records.
func UnreadableRecords(topic string, partition int32) Problem {
	return Problem{Kind: Records, Topic: topic, Partition: partition, Message: "with unreadable records; see the leader's log"}
}

// BrokenLink is a pair of running nodes that cannot reach each other.
func BrokenLink(a, b int32) Problem {
	return Problem{Kind: Links, Message: fmt.Sprintf(
		"the link between node %d and node %d is down; check the network and firewall between their Raft ports, and their logs for rejected certificates", min(a, b), max(a, b))}
}

// VoterChange is a pending change of the voters. The quorum may tolerate no failure until it is complete.
func VoterChange(change string) Problem {
	return Problem{Kind: Quorum, Message: "the metadata quorum is changing: " + change}
}

// OverdueTransaction is a transaction that has been open for longer than any timeout allows.
func OverdueTransaction(topic string, partition int32, first int64, age time.Duration) Problem {
	return Problem{
		Kind: Transactions, Topic: topic, Partition: partition,
		Message: "with an overdue transaction that blocks read_committed consumers; run 'txn find-hanging'",
		Detail:  fmt.Sprintf("from offset %d for %s", first, age.Round(time.Second)),
	}
}

// StuckQueue is a share partition whose leader cannot write its dead letters.
func StuckQueue(group, topic string, partition int32, deadLetterTopic, cause string) Problem {
	return Problem{Kind: Queues, Group: group, Topic: topic, Partition: partition, Message: fmt.Sprintf(
		"it cannot write to its dead-letter topic %q: %s (to skip these records, remove the group's errors.deadletterqueue.topic.name)",
		deadLetterTopic, cause)}
}
