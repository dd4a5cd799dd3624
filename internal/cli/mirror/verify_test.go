package mirror

import (
	"errors"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/chronik-stream/chronik/internal/client/mirrors/verify"
)

func TestAFailedComparisonNamesTheReadAndItsRemedy(t *testing.T) {
	read := &verify.ReadError{Partition: 3, Offset: 7, Err: kerr.KafkaStorageError}
	note, cause := explainTopicError(&verify.TopicError{Topic: "t", Err: read})
	if !strings.Contains(note, "partition 3 from offset 7 has failed in this cluster") || cause.Error() != unreadableRemedy {
		t.Errorf("an unreadable copy: got %q and %q", note, cause)
	}
	read.AtSource, read.Err = true, kerr.TopicAuthorizationFailed
	note, cause = explainTopicError(&verify.TopicError{Topic: "t", Err: read})
	if !strings.Contains(note, "has failed at the source; to skip it") || !errors.Is(cause, read.Err) {
		t.Errorf("a denied read: got %q and %q", note, cause)
	}
}
