package wire

// A ShareFetch response, versions 1 and 2, is encoded in pieces so that its records can be sent from files:
//
//	Head (Topic (Partition records Ranges Range... PartitionEnd)... TopicEnd)... End

// ShareFetchResult is a partition of a ShareFetch response, without its records and acquired ranges.
type ShareFetchResult struct {
	Index               int32
	Code, AckCode       int16
	Message, AckMessage string // empty is null
	Leader              LeaderHint
}

// AppendShareFetchHead appends the fields of a successful response that precede its topics.
func AppendShareFetchHead(dst []byte, throttleMillis, lockMillis int32, topics int) []byte {
	dst = appendInt32(dst, throttleMillis)
	dst = appendNullable(appendInt16(dst, 0), "", true)
	return appendLen(appendInt32(dst, lockMillis), topics, true)
}

// AppendShareFetchTopic appends the fields of a topic that precede its partitions.
func AppendShareFetchTopic(dst []byte, id [16]byte, partitions int) []byte {
	return appendLen(append(dst, id[:]...), partitions, true)
}

// AppendShareFetchPartition appends the fields of a partition that precede its n bytes of records.
func AppendShareFetchPartition(dst []byte, r *ShareFetchResult, n int) []byte {
	dst = appendInt32(dst, r.Index)
	dst = appendNullable(appendInt16(dst, r.Code), r.Message, true)
	dst = appendNullable(appendInt16(dst, r.AckCode), r.AckMessage, true)
	dst = append(appendInt32(appendInt32(dst, r.Leader.Node), r.Leader.Epoch), 0)
	return appendLen(dst, n, true)
}

// AppendShareFetchRanges follows a partition's records, and announces n calls of AppendShareFetchRange.
func AppendShareFetchRanges(dst []byte, n int) []byte { return appendLen(dst, n, true) }

// AppendShareFetchRange appends a range of acquired offsets.
func AppendShareFetchRange(dst []byte, first, last int64, deliveries int16) []byte {
	dst = appendInt64(appendInt64(dst, first), last)
	return append(appendInt16(dst, deliveries), 0)
}

// AppendShareFetchPartitionEnd ends a partition.
func AppendShareFetchPartitionEnd(dst []byte) []byte { return append(dst, 0) }

// AppendShareFetchTopicEnd ends a topic.
func AppendShareFetchTopicEnd(dst []byte) []byte { return append(dst, 0) }

// AppendShareFetchEnd appends the fields that follow the topics.
func AppendShareFetchEnd(dst []byte, endpoints []Endpoint) []byte {
	return append(appendEndpointArray(dst, endpoints), 0)
}
