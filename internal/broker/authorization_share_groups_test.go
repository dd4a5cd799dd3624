package broker

import (
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Share groups with state for the topic seen. The first has a member, and the second is empty.
const (
	seenWorking = seen + "-working"
	seenIdle    = seen + "-idle"
)

func askToBeatInShareGroup(*rightsWorld, int16) kmsg.Request {
	return &shareBeat{GroupID: seen, MemberID: "m", MemberEpoch: 1, SubscribedTopicNames: []string{seen}}
}

func joinWorkingGroup(w *rightsWorld) {
	newShareGroupClient(w.as(rightsSuper), seenWorking, seen).await(1)
}

func askToDescribeShareGroups(*rightsWorld, int16) kmsg.Request {
	return &kmsg.ShareGroupDescribeRequest{GroupIDs: []string{seenWorking, hidden, gone}, IncludeAuthorizedOperations: true}
}

// resetIdleGroup gives seenIdle a start offset. Kafka lists it shortly after the response.
func resetIdleGroup(w *rightsWorld) {
	m := newShareGroupClient(w.as(rightsSuper), seenIdle, seen)
	wantEqual(w.t, "a reset", m.reset(0, 0), "p0")
	w.until("a reset", func(*rawConn) bool { return len(m.offsets()) > 0 })
}

func askForAllShareOffsets(*rightsWorld, int16) kmsg.Request {
	return &kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: seenIdle}, {GroupID: hidden}}}
}

func askForShareOffsets(w *rightsWorld, _ int16) kmsg.Request {
	req := &kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: seenIdle}}}
	w.nameTopics(&req.Groups[0], seen, hidden, gone)
	return req
}

func askToAlterShareOffsets(w *rightsWorld, _ int16) kmsg.Request {
	req := &kmsg.AlterShareGroupOffsetsRequest{GroupID: seenIdle}
	w.nameTopics(req, seen, gone)
	return req
}

func askToDeleteShareOffsets(w *rightsWorld, _ int16) kmsg.Request {
	req := &kmsg.DeleteShareGroupOffsetsRequest{GroupID: seenIdle}
	w.nameTopics(req, seen, hidden, gone)
	return req
}
