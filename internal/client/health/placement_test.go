package health

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
)

func TestProgressIgnoresFutureReplicas(t *testing.T) {
	with := func(size int64, future bool) kadm.DescribedLogDir {
		return kadm.DescribedLogDir{Topics: kadm.DescribedLogDirTopics{"t": {0: {Topic: "t", Size: size, IsFuture: future}}}}
	}
	dirs := kadm.DescribedAllLogDirs{1: {"/a": with(5, true), "/b": with(100, false)}, 2: {"/a": with(40, false), "/b": with(1, true)}}
	for range 50 { // the order of a map varies
		m := Move{Topic: "t", Adding: []int32{2}}
		m.measure(1, dirs)
		if *m.Copied != 40 || *m.Size != 100 {
			t.Fatalf("got %d of %d bytes, want 40 of 100", *m.Copied, *m.Size)
		}
	}
}
