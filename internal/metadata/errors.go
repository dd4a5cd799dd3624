package metadata

import (
	"errors"
	"fmt"
	"strings"

	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// Error is a refusal: one of Kafka's error codes, and a message that says what is wrong and what to do.
type Error struct {
	Code    int16
	Message string
}

// maxMessage bounds the message of an Error, which may quote the client's request. In older versions of most responses, a
// string has at most 32,767 bytes, and a message of that length is useless anyway.
const maxMessage = 2000

// Errorf makes an Error. Its message is clipped, and valid UTF-8 whatever it quotes, as protobuf requires of strings.
func Errorf(code int16, format string, args ...any) *Error {
	return &Error{Code: code, Message: Clip(fmt.Sprintf(format, args...))}
}

// Clip shortens a text to the length of a message, and makes it valid UTF-8.
func Clip(s string) string {
	if len(s) > maxMessage {
		s = s[:maxMessage] + "…"
	}
	return strings.ToValidUTF8(s, "?")
}

// Error implements error.
func (e *Error) Error() string { return e.Message }

// AnswerError returns the refusal in an answer; nil if the command was not refused.
func AnswerError(a *clusterv1.Answer) error {
	if a.GetCode() == 0 {
		return nil
	}
	return &Error{Code: int16(a.GetCode()), Message: a.GetMessage()}
}

// Kafka's error codes that the controller answers with.
const (
	CodeUnknownServerError          int16 = -1
	CodeNone                        int16 = 0
	CodeUnknownTopicOrPartition     int16 = 3
	CodeNotLeaderOrFollower         int16 = 6
	CodeRequestTimedOut             int16 = 7
	CodeInvalidTopic                int16 = 17
	CodeUnsupportedSASLMechanism    int16 = 33
	CodeUnsupportedVersion          int16 = 35
	CodeTopicAlreadyExists          int16 = 36
	CodeInvalidPartitions           int16 = 37
	CodeInvalidReplicationFactor    int16 = 38
	CodeInvalidReplicaAssignment    int16 = 39
	CodeInvalidConfig               int16 = 40
	CodeNotController               int16 = 41
	CodeInvalidRequest              int16 = 42
	CodePolicyViolation             int16 = 44
	CodeFencedLeaderEpoch           int16 = 74
	CodeStaleBrokerEpoch            int16 = 77
	CodePreferredLeaderNotAvailable int16 = 80
	CodeEligibleLeadersNotAvailable int16 = 83
	CodeElectionNotNeeded           int16 = 84
	CodeNoReassignmentInProgress    int16 = 85
	CodeThrottlingQuotaExceeded     int16 = 89
	CodeResourceNotFound            int16 = 91
	CodeDuplicateResource           int16 = 92
	CodeUnacceptableCredential      int16 = 93
	CodeInvalidUpdateVersion        int16 = 95
	CodeUnknownTopicID              int16 = 100
	CodeDuplicateBrokerRegistration int16 = 101
	CodeBrokerIDNotRegistered       int16 = 102
	CodeInconsistentClusterID       int16 = 104
	CodeIneligibleReplica           int16 = 107
	CodeNewLeaderElected            int16 = 108
	CodeInvalidRegistration         int16 = 119
)

// ErrCorrupt marks damaged bytes, which no version has written.
var ErrCorrupt = errors.New("corrupt metadata")

// ErrUnknown marks a record kind or a field that a newer version wrote.
var ErrUnknown = errors.New("metadata written by a newer version")
