package copier

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/mirror"
	"github.com/chronik-stream/chronik/internal/record"
)

// A copy is compacted by its local settings, which follow the source's with a delay. After an outage, an undo or a failback,
// the copy can fetch a long history within that delay, and compaction would remove records that the source keeps.

const minCompactionLag = "min.compaction.lag.ms"

// checkCompaction returns the partitions of a fetch that may append its records. The others wait for the source's settings.
// One check covers all records that the source had before it, so a copy that catches up needs few.
func (w *worker) checkCompaction(asked []*partition, resp *fetchResponse) ([]*partition, error) {
	due := map[*partition]bool{}
	req, settings := kmsg.NewPtrDescribeConfigsRequest(), map[string]map[string]mirror.Setting{}
	for _, p := range asked {
		r := resp.partitions[p.atSource()]
		if r == nil || !p.replica.Config().Compacted() || !reaches(r.RecordBatches, p.compactionChecked) {
			continue
		}
		due[p] = true
		if settings[p.name] == nil {
			settings[p.name] = map[string]mirror.Setting{}
			req.Resources = append(req.Resources, kmsg.DescribeConfigsRequestResource{
				ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: p.name, ConfigNames: []string{cleanupPolicy, minCompactionLag},
			})
		}
	}
	if len(due) == 0 {
		return asked, nil
	}
	described, err := request[*kmsg.DescribeConfigsResponse](&w.peer, req)
	if err != nil {
		return nil, err
	}
	for _, r := range described.Resources { // a denied topic has no settings, and the copy of the metadata reports it
		for _, c := range r.Configs {
			if topic := settings[r.ResourceName]; topic != nil && c.Value != nil {
				topic[c.Name] = mirror.Setting{Value: *c.Value}
			}
		}
	}
	return w.keep(asked, func(p *partition) error {
		if !due[p] {
			return nil
		}
		name := outdatedSetting(p.replica.Config(), settings[p.name])
		if name != "" {
			return fmt.Errorf("waiting until the source's %s is copied, because compaction here would remove records that the source keeps", name)
		}
		p.compactionChecked = resp.partitions[p.atSource()].HighWatermark
		return nil
	}), nil
}

// reaches reports whether the complete batches of a response have a record at or above an offset.
func reaches(batches []byte, offset int64) bool {
	for {
		b, rest, err := record.Next(batches)
		if err != nil {
			return false
		}
		if b.LastOffset() >= offset {
			return true
		}
		batches = rest
	}
}

// outdatedSetting returns a setting by which a compacted copy removes more than its source, or "". It ignores the values
// that the mirror cannot copy.
func outdatedSetting(local *config.Topic, source map[string]mirror.Setting) string {
	values, _ := mirror.Configs(source) // the copy of the metadata reports the notes
	policy, lag := values[cleanupPolicy], values[minCompactionLag]
	if policy != nil && !strings.Contains(*policy, "compact") {
		return cleanupPolicy
	}
	if lag == nil {
		return ""
	}
	millis, err := strconv.ParseInt(*lag, 10, 64)
	if err == nil && millis > local.MinCompactionLagMillis {
		return minCompactionLag
	}
	return ""
}
