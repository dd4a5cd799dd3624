package wire

import "encoding/binary"

// TagUnreadable is a tagged field of ListOffsets that only this broker has, with a number that Kafka does not use. A request with
// it asks for partitions whose records cannot be read. In the response each such partition has it, with the reason. Responses to
// other requests do not have it, because not every client skips unknown tags.
const TagUnreadable = 10_000

// TagUncleanElections is a tagged field of DescribeCluster. A request with it asks for the elections in which records may have been lost; the response
// has a line for each.
const TagUncleanElections = 10_001

// MaxUncleanElections is how many unclean elections a node remembers.
const MaxUncleanElections = 100

// TagDisks is a tagged field of DescribeCluster. A request with it asks for the nodes whose disks are slow or
// nearly full.
const TagDisks = 10_002

// TagBrokenLinks is a tagged field of DescribeCluster. A request with it asks for the nodes with which the
// responding node has lost contact. The response holds their ids, as AppendNodeIDs writes them.
const TagBrokenLinks = 10_010

// TagSharedAddresses is a tagged field of DescribeCluster. A request with it asks for the addresses that two brokers
// advertise. The response describes each in a line of text.
const TagSharedAddresses = 10_011

// TagOmittedGroups is a tagged field of ListGroups. If the request has it, so does a response that omits the groups of
// a partition that fails to load. It has no value.
const TagOmittedGroups = 10_070

// The tagged fields of DescribeQuorum. The response has them only if the request has TagVoterChange. Their values
// are text.
const (
	// TagVoterChange, in the partition, describes the change of the voters that is due, and is empty if none is.
	TagVoterChange = 10_040
	// TagRackAtRisk, in the partition, is the rack whose loss would take the quorum although the racks allow better.
	TagRackAtRisk = 10_041
	// TagRoles and TagRack, in each registered replica, are the node's process.roles and broker.rack.
	TagRoles = 10_042
	TagRack  = 10_043
	// TagUnfenced is present in each replica whose node is registered and unfenced.
	TagUnfenced = 10_044
)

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
