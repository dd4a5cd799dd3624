package wire

import "encoding/binary"

// TagUnreadable is a tagged field of ListOffsets that only this broker has, with a number that Kafka does not use. A request with
// it asks for partitions whose records cannot be read. In the response each such partition has it, with the reason. Responses to
// other requests do not have it, because not every client skips unknown tags.
const TagUnreadable = 10_000

// TagUncleanElections is a tagged field of DescribeCluster. A request with it asks for the elections in which records may have been lost; the response
// has a line for each.
const TagUncleanElections = 10_001

// TagDisks is one, too, for the nodes whose disks are slow or nearly full.
const TagDisks = 10_002

// TagBrokenLinks is a tagged field of DescribeCluster. A request with it asks for the nodes with which the
// responding node has lost contact. The response holds their ids, as AppendNodeIDs writes them.
const TagBrokenLinks = 10_010

// TagSharedAddresses is a tagged field of DescribeCluster. A request with it asks for the addresses that two brokers
// advertise. The response describes each in a line of text.
const TagSharedAddresses = 10_011

// AppendNodeIDs appends each id as a big-endian int32.
func AppendNodeIDs(dst []byte, ids []int32) []byte {
	for _, id := range ids {
		dst = appendInt32(dst, id)
	}
	return dst
}

// NodeIDs decodes what AppendNodeIDs has written.
func NodeIDs(src []byte) (ids []int32) {
	for ; len(src) >= 4; src = src[4:] {
		ids = append(ids, int32(binary.BigEndian.Uint32(src)))
	}
	return ids
}
