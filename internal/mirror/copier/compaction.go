package copier

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/mirror"
)

// A copy is compacted by its local settings, which follow the source's with a delay. After an outage, an undo or a failback,
// the copy can fetch a long history within that delay, and compaction would remove records that the source keeps.

const (
	minCompactionLag = "min.compaction.lag.ms"
	// compactionCheckMillis bounds the time of the writes that a copy appends under outdated settings.
	compactionCheckMillis = 5000
)

// checkCompaction returns the partitions of a fetch that may append its records. The others wait for the source's settings.
func (w *worker) checkCompaction(asked []*partition, resp *fetchResponse, sent int64) ([]*partition, error) {
	due := func(p *partition) bool {
		r := resp.partitions[p.atSource()]
		return r != nil && len(r.RecordBatches) > 0 && p.replica.Config().Compacted() && sent-p.compactionChecked >= compactionCheckMillis
	}
	if !slices.ContainsFunc(asked, due) {
		return asked, nil
	}
	// All compacted topics are checked together, or many sparse ones would delay every fetch.
	req, settings := kmsg.NewPtrDescribeConfigsRequest(), map[string]map[string]mirror.Setting{}
	for _, p := range asked {
		if settings[p.name] == nil && p.replica.Config().Compacted() {
			settings[p.name] = map[string]mirror.Setting{}
			req.Resources = append(req.Resources, kmsg.DescribeConfigsRequestResource{
				ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: p.name, ConfigNames: []string{cleanupPolicy, minCompactionLag},
			})
		}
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
		if settings[p.name] == nil {
			return nil
		}
		switch name := outdatedSetting(p.replica.Config(), settings[p.name]); {
		case name == "":
			p.compactionChecked = sent
		case due(p):
			return fmt.Errorf("waiting until the source's %s is copied, because compaction here would remove records that the source keeps", name)
		}
		return nil
	}), nil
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
