package wire

// TagStuckQueues is a tagged field of ListOffsets that only this broker has. If a request has it, the response has it
// with a JSON array of StuckQueue.
const TagStuckQueues = 10_050

// StuckQueue is a partition of a share group whose leader cannot write to the group's dead-letter topic.
type StuckQueue struct {
	Group           string `json:"group"`
	Topic           string `json:"topic"`
	Partition       int32  `json:"partition"`
	DeadLetterTopic string `json:"deadLetterTopic"`
	Cause           string `json:"cause"`
	AgeMillis       int64  `json:"ageMs"`
}
