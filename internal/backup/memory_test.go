package backup

import (
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/chronik-stream/chronik/internal/backup/archive"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
)

func TestTieredKeysCountTowardTheMemoryLimit(t *testing.T) {
	c := &coordinator{Manager: &Manager{}, catalog: &catalog{}}
	c.budget.Limit = 1 << 20
	c.auditor.histories = map[manifest.Partition]*history{{}: {keys: archive.TieredKeys{{}: make([]archive.TieredKey, 5000)}}}
	c.account()
	if warning := c.overdraft(); warning != "" {
		t.Errorf("within the limit, the warning is %q", warning)
	}
	c.references.tieredBytes.Store(historyBytes(c.auditor.histories))
	c.account()
	if c.overdraft() == "" || c.catalogLimit() != 1 {
		t.Errorf("%d bytes are charged, and %d remain for the catalog", c.budget.Used(), c.catalogLimit())
	}
}

func TestAnUnknownErasureLagHasNoValue(t *testing.T) {
	values := make(chan prometheus.Metric, 1)
	erasureLag{manager: &Manager{}}.Collect(values)
	if len(values) > 0 {
		t.Error("a broker without a catalog reports a lag")
	}
}
