package group

import (
	"errors"

	"github.com/chronik-stream/chronik/internal/coordinator/group/consumer"
	"github.com/chronik-stream/chronik/internal/coordinator/group/membership"
)

// Refusals of the state machine. The broker maps them to Kafka's error codes.
var (
	// ErrInvalidGroupID refuses an empty group id where a group with members is meant.
	ErrInvalidGroupID = errors.New("the group id is empty")
	// ErrGroupNotFound says that there is no such group.
	ErrGroupNotFound = errors.New("the group does not exist")
	// ErrUnknownMember says that the member is not in the group: it must join again.
	ErrUnknownMember = membership.ErrUnknownMember
	// ErrMemberIDRequired carries a member id that a first-time member must join again with.
	ErrMemberIDRequired = errors.New("the member must rejoin with its assigned member id")
	// ErrFencedInstance says that another process has joined with the same group instance id since.
	ErrFencedInstance = membership.ErrFencedInstance
	// ErrIllegalGeneration says that the generation is not the group's current one.
	ErrIllegalGeneration = errors.New("the generation id is not the group's current generation")
	// ErrInconsistentProtocol says that the member has no protocol in common with the group.
	ErrInconsistentProtocol = errors.New("the member has no protocol or assignment strategy in common with the group")
	// ErrRebalanceInProgress says that the group rebalances: the member must join again.
	ErrRebalanceInProgress = errors.New("the group is rebalancing")
	// ErrInvalidSessionTimeout says that the session timeout lies outside group.min.session.timeout.ms and group.max.session.timeout.ms.
	ErrInvalidSessionTimeout = errors.New("the session timeout is outside the range of group.min.session.timeout.ms and group.max.session.timeout.ms")
	// ErrGroupFull says that the group has group.max.size members already.
	ErrGroupFull = errors.New("the group has reached the maximum number of members (group.max.size)")
	// ErrNoRoom says that the broker holds as much for the members of all groups as it may: the member may try again later.
	ErrNoRoom = errors.New("the coordinator has reached its limit of pending members or member memory; retry later")
	// ErrNoRoomForOffsets says that the broker holds as many committed offsets as it may: a group cannot commit for partitions that it has
	// not committed for before, and may try again later.
	ErrNoRoomForOffsets = errors.New("the coordinator has reached its memory limit for committed offsets; retry later")
	// ErrMetadataTooLarge says that the metadata of a committed offset exceeds offset.metadata.max.bytes.
	ErrMetadataTooLarge = errors.New("the offset's metadata exceeds offset.metadata.max.bytes")
	// ErrGroupTooLarge says that the group's members do not fit into one record.
	ErrGroupTooLarge = errors.New("the group's members and assignments do not fit into one record of the offsets topic")
	// ErrNonEmptyGroup says that the request needs a group without members.
	ErrNonEmptyGroup = errors.New("the group is not empty; stop its consumers, or wait until their sessions expire")
	// ErrSubscribed says that the offsets of a topic stay because the group's members read it.
	ErrSubscribed = errors.New("the group is subscribed to the topic; stop or unsubscribe its consumers first")
	// ErrDeletionUnfinished says that a group has more offsets than one batch can delete: some are deleted, the rest goes when the request is repeated.
	ErrDeletionUnfinished = errors.New("the group has more offsets than one request can delete; repeat the request to delete the rest")
)

// Errors of modern groups.
var (
	// ErrInvalidRequest rejects a heartbeat with missing or contradictory fields.
	ErrInvalidRequest = errors.New("invalid request")
	// ErrFencedEpoch rejects a heartbeat with a wrong member epoch.
	ErrFencedEpoch = membership.ErrFencedEpoch
	// ErrStaleEpoch rejects a request for offsets with a wrong member epoch.
	ErrStaleEpoch = membership.ErrStaleEpoch
	// ErrUnreleasedInstance rejects a static member whose predecessor has not left.
	ErrUnreleasedInstance = membership.ErrUnreleasedInstance
	// ErrInvalidPattern rejects a subscription pattern that is malformed or too large.
	ErrInvalidPattern = consumer.ErrInvalidPattern
	// ErrUnsupportedAssignor rejects an assignor that group.consumer.assignors does not list.
	ErrUnsupportedAssignor = errors.New("unsupported assignor")
	// ErrGroupLimit rejects a change with which the group would have too many members, or exceed one batch.
	ErrGroupLimit = errors.New("the group is too large")
	// ErrCommitVersion rejects an offset commit whose version has no member epoch.
	ErrCommitVersion = errors.New("members of this group protocol must use OffsetCommit version 9 or higher")
	// ErrDeletingState rejects a request that has to wait for a deletion of share state.
	ErrDeletingState = errors.New("the share group's state is being deleted; retry")
	// ErrStateUnavailable reports a reset or deletion of share state that has not completed yet.
	ErrStateUnavailable = errors.New("the share state is unavailable, and the coordinator will retry the change")
	// ErrDescriptionRejected reports that the coordinator has no memory for a topology description.
	ErrDescriptionRejected = errors.New("the topology description was not stored")
)
