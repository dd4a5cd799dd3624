package replica

import (
	"testing"

	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
)

func TestAPartitionHasItsSettingsBeforeItsLogIsOpen(t *testing.T) {
	inBed(t, func(t *testing.T, b *bed) {
		stall := b.disk.Inject(vfstest.Rule{Ops: vfstest.OpMkdir, Stall: true})
		defer stall.Heal()
		b.topic("t", "cleanup.policy=compact")
		<-stall.First()
		if c := b.partition("t").Config(); c == nil || !c.Compacted() {
			t.Errorf("the settings are %+v, want a compacted topic", c)
		}
	})
}
