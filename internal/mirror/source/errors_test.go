package source

import (
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestASourceThatDoesNotRespondIsExplained(t *testing.T) {
	for err, want := range map[error]string{
		io.EOF: "the source did not respond before the connection closed; " + checkNetwork,
		&net.OpError{Op: "read", Err: os.ErrDeadlineExceeded}: "read: i/o timeout; " + checkNetwork,
		kerr.NotLeaderForPartition:                            kerr.NotLeaderForPartition.Error(),
	} {
		if got := Explain(err); got.Error() != want || !errors.Is(got, err) {
			t.Errorf("%v is explained as %q, want %q", err, got, want)
		}
		if got := Unreachable(err); got == errors.Is(err, kerr.NotLeaderForPartition) {
			t.Errorf("Unreachable(%v) is %t", err, got)
		}
	}
}

func TestRequestWithoutATicketHasNotReachedTheSource(t *testing.T) {
	_, client := kerberized(t, "") // the realm has no KDC
	if _, err := client.Request(t.Context(), kmsg.NewPtrDescribeClusterRequest()); !NotConnected(err) {
		t.Errorf("NotConnected(%v) is false", err)
	}
	if NotConnected(io.EOF) {
		t.Error("a closed connection may be the source's rejection of the request")
	}
}

func TestUnreadableRecordsAreAttributedToTheSource(t *testing.T) {
	for _, err := range []error{kerr.CorruptMessage, kerr.KafkaStorageError} {
		if got := Explain(err); !strings.Contains(got.Error(), "the source cannot read") || !errors.Is(got, err) {
			t.Errorf("%v is explained as %q", err, got)
		}
	}
}
