package repair

import (
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

func TestRecognizesTheResponseOfVersion030(t *testing.T) {
	if !unknownService(status.Error(codes.Unavailable, "node 2 is starting: chronik.repair.v1.Repair is not available yet")) {
		t.Error("a repair would wait for the node forever")
	}
	if unknownService(nil) || unknownService(status.Error(codes.Unavailable, "the node is recovering its logs")) {
		t.Error("a current node counts as an old one")
	}
}
