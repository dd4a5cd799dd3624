package source

import (
	"errors"
	"io"
	"net"
	"os"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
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
