package replication

import (
	"testing"

	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
)

func TestMain(m *testing.M) { testcluster.Main(m) }
