package broker

import (
	"context"
	"errors"
	"fmt"

	"github.com/chronik-stream/chronik/internal/broker/telemetry"
	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/binding"
	"github.com/chronik-stream/chronik/internal/coordinator/group"
	"github.com/chronik-stream/chronik/internal/coordinator/group/streams"
	"github.com/chronik-stream/chronik/internal/coordinator/sharestate"
	"github.com/chronik-stream/chronik/internal/coordinator/sharestate/delivery"
	"github.com/chronik-stream/chronik/internal/coordinator/txn"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/registry/validation"
	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/share/fetch"
	"github.com/chronik-stream/chronik/internal/share/sharelag"
	"github.com/chronik-stream/chronik/internal/storage"
)

// Kafka's error codes that the broker uses.
const (
	codeUnknownServerError          int16 = -1
	codeNone                        int16 = 0
	codeOffsetOutOfRange            int16 = 1
	codeCorruptMessage              int16 = 2
	codeUnknownTopicOrPartition     int16 = 3
	codeLeaderNotAvailable          int16 = 5
	codeNotLeaderOrFollower         int16 = 6
	codeRequestTimedOut             int16 = 7
	codeReplicaNotAvailable         int16 = 9
	codeMessageTooLarge             int16 = 10
	codeOffsetMetadataTooLarge      int16 = 12
	codeNetworkException            int16 = 13
	codeCoordinatorLoadInProgress   int16 = 14
	codeCoordinatorNotAvailable     int16 = 15
	codeNotCoordinator              int16 = 16
	codeInvalidTopic                int16 = 17
	codeRecordListTooLarge          int16 = 18
	codeNotEnoughReplicas           int16 = 19
	codeNotEnoughReplicasAfter      int16 = 20
	codeInvalidRequiredAcks         int16 = 21
	codeIllegalGeneration           int16 = 22
	codeInconsistentGroupProtocol   int16 = 23
	codeInvalidGroupID              int16 = 24
	codeUnknownMemberID             int16 = 25
	codeInvalidSessionTimeout       int16 = 26
	codeRebalanceInProgress         int16 = 27
	codeInvalidCommitOffsetSize     int16 = 28
	codeTopicAuthorizationFailed    int16 = 29
	codeGroupAuthorizationFailed    int16 = 30
	codeClusterAuthorizationFailed  int16 = 31
	codeInvalidTimestamp            int16 = 32
	codeUnsupportedSASLMechanism    int16 = 33
	codeIllegalSASLState            int16 = 34
	codeUnsupportedVersion          int16 = 35
	codeTopicAlreadyExists          int16 = 36
	codeInvalidReplicationFactor    int16 = 38
	codeNotController               int16 = 41
	codeInvalidRequest              int16 = 42
	codePolicyViolation             int16 = 44
	codeOutOfOrderSequence          int16 = 45
	codeInvalidProducerEpoch        int16 = 47
	codeInvalidTxnState             int16 = 48
	codeInvalidProducerIDMapping    int16 = 49
	codeInvalidTransactionTimeout   int16 = 50
	codeConcurrentTransactions      int16 = 51
	codeCoordinatorFenced           int16 = 52
	codeTransactionalIDUnauthorized int16 = 53
	codeSASLAuthenticationFailed    int16 = 58
	codeSecurityDisabled            int16 = 54
	codeOperationNotAttempted       int16 = 55
	codeKafkaStorageError           int16 = 56
	codeLogDirNotFound              int16 = 57
	codeUnknownProducerID           int16 = 59
	codeListenerNotFound            int16 = 72
	codeNonEmptyGroup               int16 = 68
	codeGroupIDNotFound             int16 = 69
	codeFetchSessionIDNotFound      int16 = 70
	codeInvalidFetchSessionEpoch    int16 = 71
	codeTopicDeletionDisabled       int16 = 73
	codeFencedLeaderEpoch           int16 = 74
	codeUnknownLeaderEpoch          int16 = 75
	codeUnsupportedCompressionType  int16 = 76
	codeOffsetNotAvailable          int16 = 78
	codeMemberIDRequired            int16 = 79
	codeGroupMaxSizeReached         int16 = 81
	codeFencedInstanceID            int16 = 82
	codeGroupSubscribedToTopic      int16 = 86
	codeInvalidRecord               int16 = 87
	codeUnstableOffsetCommit        int16 = 88
	codeThrottlingQuotaExceeded     int16 = 89
	codeProducerFenced              int16 = 90
	codeResourceNotFound            int16 = 91
	codeDuplicateResource           int16 = 92
	codeUnknownTopicID              int16 = 100
	codeInconsistentTopicID         int16 = 103
	codeTransactionalIDNotFound     int16 = 105
	codeFetchSessionTopicIDError    int16 = 106
	codeFencedMemberEpoch           int16 = 110
	codeUnreleasedInstanceID        int16 = 111
	codeUnsupportedAssignor         int16 = 112
	codeStaleMemberEpoch            int16 = 113
	codeMismatchedEndpointType      int16 = 114
	codeUnsupportedEndpointType     int16 = 115
	codeUnknownSubscriptionID       int16 = 117
	codeTelemetryTooLarge           int16 = 118
	codeTransactionAbortable        int16 = 120
	codeInvalidRecordState          int16 = 121
	codeShareSessionNotFound        int16 = 122
	codeInvalidShareSessionEpoch    int16 = 123
	codeInvalidRegularExpression    int16 = 128
	codeRebootstrapRequired         int16 = 129
	codeStreamsInvalidTopology      int16 = 130
	codeShareSessionLimitReached    int16 = 133
	codeDescriptionUpdateFailed     int16 = 135
)

// errClosedByHandler closes a connection whose handler returned no response.
var errClosedByHandler = errors.New("broker: this version of the protocol has no response for the request")

// Errors that several API handlers share.
var (
	errInvalidRequest = errors.New("invalid request")
	// errTwice rejects a repeated entry of a request. Otherwise a few request bytes could repeat a large
	// response.
	errTwice         = fmt.Errorf("%w: duplicate entry in the request", errInvalidRequest)
	errNotCreatedYet = errors.New("timed out waiting for the topic to be created")
	errOtherResponse = errors.New("the controller's response does not match the request")
)

// codes maps the errors of lower-level packages to Kafka's error codes. The first match applies.
var codes = []struct {
	err  error
	code int16
}{
	// The errors of a coordinator come first, because they wrap those of its log.
	{coordinator.ErrNotCoordinator, codeNotCoordinator},
	{coordinator.ErrLoading, codeCoordinatorLoadInProgress},
	{coordinator.ErrUnavailable, codeCoordinatorNotAvailable},
	{coordinator.ErrTimedOut, codeCoordinatorNotAvailable},
	{coordinator.ErrOverloaded, codeCoordinatorNotAvailable},
	{errNoCoordinator, codeCoordinatorNotAvailable},
	{group.ErrInvalidGroupID, codeInvalidGroupID},
	{group.ErrGroupNotFound, codeGroupIDNotFound},
	{group.ErrUnknownMember, codeUnknownMemberID},
	{group.ErrMemberIDRequired, codeMemberIDRequired},
	{group.ErrFencedInstance, codeFencedInstanceID},
	{group.ErrIllegalGeneration, codeIllegalGeneration},
	{group.ErrInconsistentProtocol, codeInconsistentGroupProtocol},
	{group.ErrRebalanceInProgress, codeRebalanceInProgress},
	{group.ErrInvalidSessionTimeout, codeInvalidSessionTimeout},
	{group.ErrGroupFull, codeGroupMaxSizeReached},
	{group.ErrNoRoom, codeCoordinatorNotAvailable},             // clients rediscover the coordinator and retry
	{group.ErrNoRoomForOffsets, codeCoordinatorLoadInProgress}, // clients repeat the commit at the same broker
	{group.ErrMetadataTooLarge, codeOffsetMetadataTooLarge},
	{group.ErrGroupTooLarge, codeUnknownServerError},
	{group.ErrNonEmptyGroup, codeNonEmptyGroup},
	{group.ErrSubscribed, codeGroupSubscribedToTopic},
	{group.ErrDeletionUnfinished, codeCoordinatorLoadInProgress}, // clients repeat the request at the same broker
	{group.ErrInvalidRequest, codeInvalidRequest},
	{group.ErrFencedEpoch, codeFencedMemberEpoch},
	{group.ErrStaleEpoch, codeStaleMemberEpoch},
	{group.ErrUnreleasedInstance, codeUnreleasedInstanceID},
	{group.ErrInvalidPattern, codeInvalidRegularExpression},
	{group.ErrUnsupportedAssignor, codeUnsupportedAssignor},
	{group.ErrGroupLimit, codeGroupMaxSizeReached},
	{group.ErrDeletingState, codeCoordinatorLoadInProgress},
	{group.ErrStateUnavailable, codeCoordinatorNotAvailable},
	{sharelag.ErrNoLeader, codeLeaderNotAvailable},
	{group.ErrCommitVersion, codeUnsupportedVersion},
	{group.ErrDescriptionRejected, codeDescriptionUpdateFailed},
	{streams.ErrInvalidTopology, codeStreamsInvalidTopology},
	{binding.ErrUnavailable, codeCoordinatorNotAvailable},
	{txn.ErrInvalidID, codeInvalidRequest},
	{txn.ErrInvalidTimeout, codeInvalidTransactionTimeout},
	{txn.ErrNotFound, codeTransactionalIDNotFound},
	{txn.ErrProducerIDMapping, codeInvalidProducerIDMapping},
	{txn.ErrFenced, codeProducerFenced},
	{txn.ErrInvalidState, codeInvalidTxnState},
	{txn.ErrConcurrent, codeConcurrentTransactions},
	{txn.ErrNotInTransaction, codeTransactionAbortable},
	{txn.ErrTooManyPartitions, codeInvalidRequest},
	{txn.ErrNoRoom, codeCoordinatorLoadInProgress}, // clients repeat the request at the same broker
	{sharestate.ErrUnavailable, codeCoordinatorNotAvailable},
	{sharestate.ErrFencedLeaderEpoch, codeNotLeaderOrFollower},
	{sharestate.ErrFencedStateEpoch, codeNotLeaderOrFollower},
	{sharestate.ErrUnknownPartition, codeUnknownTopicOrPartition},
	{delivery.ErrInvalidAck, codeInvalidRequest},
	{delivery.ErrNotLocked, codeInvalidRecordState},
	{delivery.ErrRenewalDisabled, codeInvalidRecordState},
	{fetch.ErrSessionNotFound, codeShareSessionNotFound},
	{fetch.ErrSessionEpoch, codeInvalidShareSessionEpoch},
	{fetch.ErrMemoryLimit, codeReplicaNotAvailable}, // one of the few partition errors that share consumers retry
	{fetch.ErrSessionLimit, codeShareSessionLimitReached},
	{errCommitTooLarge, codeInvalidCommitOffsetSize},
	{errInvalidRequest, codeInvalidRequest},
	{errNotCreatedYet, codeLeaderNotAvailable},

	{replica.ErrUnknownPartition, codeUnknownTopicOrPartition},
	{replica.ErrUnknownTopicID, codeUnknownTopicID},
	{replica.ErrInconsistentTopicID, codeInconsistentTopicID},
	{replica.ErrNotLeader, codeNotLeaderOrFollower},
	{replica.ErrFencedLeaderEpoch, codeFencedLeaderEpoch},
	{replica.ErrUnknownLeaderEpoch, codeUnknownLeaderEpoch},
	{replica.ErrNotEnoughReplicas, codeNotEnoughReplicas},
	{replica.ErrNotEnoughReplicasAfter, codeNotEnoughReplicasAfter},
	{replica.ErrMirrored, codePolicyViolation},
	{replica.ErrCutover, codeNotEnoughReplicas}, // every producer retries NOT_ENOUGH_REPLICAS
	{replica.ErrOpening, codeNotLeaderOrFollower},
	{replica.ErrRemote, codeKafkaStorageError},
	{replica.ErrTimedOut, codeRequestTimedOut},
	{errHeldTooLong, codeRequestTimedOut},
	{errProducerLeft, codeRequestTimedOut},
	{replica.ErrOffsetNotAvailable, codeOffsetNotAvailable},
	{errReplicaFetch, codeTopicAuthorizationFailed},
	{errForbidden, codeTopicAuthorizationFailed},
	{errTransactions, codeInvalidRequest},
	{errNoTransactionalID, codeTransactionalIDUnauthorized},
	{errSeveralProducers, codeInvalidProducerIDMapping},
	{errUnverified, codeNotEnoughReplicas}, // every producer retries this code without refreshing its metadata
	{validation.ErrUnavailable, codeNotEnoughReplicas},
	{errAcks, codeInvalidRequiredAcks},
	{errInternal, codeInvalidTopic},
	{errCompactOnly, codePolicyViolation},
	{errZstdTopic, codeUnsupportedCompressionType},
	{storage.ErrOutOfRange, codeOffsetOutOfRange},
	{storage.ErrFirstBatchMissing, codeNotLeaderOrFollower}, // makes the producer resend; some treat OUT_OF_ORDER_SEQUENCE_NUMBER as fatal
	{storage.ErrOutOfOrderSequence, codeOutOfOrderSequence},
	{storage.ErrInvalidProducerEpoch, codeInvalidProducerEpoch},
	{storage.ErrInvalidTxnState, codeInvalidTxnState},
	{storage.ErrCoordinatorFenced, codeCoordinatorFenced},
	{storage.ErrStaleGuard, codeNotLeaderOrFollower},
	{storage.ErrFencedEpoch, codeNotLeaderOrFollower},
	{storage.ErrRecordTooLarge, codeRecordListTooLarge},
	{storage.ErrStorage, codeKafkaStorageError}, // precedes ErrCorrupt, because a repairable corruption matches both
	{storage.ErrCorrupt, codeCorruptMessage},
	{storage.ErrTruncating, codeNotLeaderOrFollower},
	{storage.ErrClosed, codeNotLeaderOrFollower},
	{telemetry.ErrInvalidInstance, codeInvalidRequest},
	{telemetry.ErrThrottled, codeThrottlingQuotaExceeded},
	{telemetry.ErrUnknownSubscription, codeUnknownSubscriptionID},
	{telemetry.ErrUnsupportedCodec, codeUnsupportedCompressionType},
	{telemetry.ErrTooLarge, codeTelemetryTooLarge},
	{telemetry.ErrInvalidMetrics, codeInvalidRecord}, // precedes the errors of package record, which it wraps
	{record.ErrTooLarge, codeMessageTooLarge},
	{record.ErrCorrupt, codeCorruptMessage},
	{record.ErrIncomplete, codeCorruptMessage},
	{record.ErrUnsupportedMagic, codeInvalidRecord},
	{record.ErrUnsupportedCodec, codeUnsupportedCompressionType},
	{record.ErrInvalidRecord, codeInvalidRecord},
	{record.ErrInvalidTimestamp, codeInvalidTimestamp},
	{record.ErrLimit, codeMessageTooLarge}, // producers then split the batch, if they can
	{context.DeadlineExceeded, codeRequestTimedOut},
	{context.Canceled, codeRequestTimedOut},
}

// code returns Kafka's code for an error of any package. A *metadata.Error carries its own code. An unknown
// error maps to UNKNOWN_SERVER_ERROR.
func code(err error) int16 {
	if err == nil {
		return codeNone
	}
	var rejection *metadata.Error
	if errors.As(err, &rejection) {
		return rejection.Code
	}
	for _, c := range codes {
		if errors.Is(err, c.err) {
			return c.code
		}
	}
	return codeUnknownServerError
}

// submitCode is like code, for an error of Controller.Submit or Quorum. An unknown error means that the
// controller did not respond and may have applied the command, so it maps to REQUEST_TIMED_OUT.
func submitCode(err error) int16 {
	if c := code(err); c != codeUnknownServerError {
		return c
	}
	return codeRequestTimedOut
}

// message returns the error message for the client, or nil if err is nil.
func message(err error) *string {
	if err == nil {
		return nil
	}
	s := metadata.Clip(err.Error())
	return &s
}
