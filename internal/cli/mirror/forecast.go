package mirror

import (
	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/platform/text"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

// space compares the topics of a new mirror with the disks.
type space struct {
	TopicBytes map[string]int64 `json:"topicBytes"` // of one replica
	DiskBytes  int64            `json:"diskBytes"`
	StoreBytes int64            `json:"objectStoreBytes"`
	RoomBytes  *int64           `json:"availableDiskBytes"` // nil if unknown
}

// risk is a size or a setting that is likely to cause trouble.
type risk struct {
	Message string   `json:"message"`
	Topics  []string `json:"topics"` // empty if it concerns the whole mirror
}

func spaceOf(s *adminv1.MirrorSpace) *space {
	if s == nil {
		return nil
	}
	return &space{TopicBytes: s.GetTopicBytes(), DiskBytes: s.GetDiskBytes(), StoreBytes: s.GetStoreBytes(), RoomBytes: s.RoomBytes}
}

func risksOf(list []*adminv1.MirrorRisk) []risk {
	risks := []risk{}
	for _, r := range list {
		risks = append(risks, risk{r.GetMessage(), client.NonNil(r.GetTopics())})
	}
	return risks
}

// sizeOf returns the text that follows the name of a topic. s may be nil.
func (s *space) sizeOf(topic string) string {
	if s == nil {
		return ""
	}
	return " (" + text.FormatBytes(s.TopicBytes[topic]) + ")"
}

func forecastLines(t *command.Table, s *space, risks []risk) {
	if s != nil {
		available := "the available space is unknown"
		if s.RoomBytes != nil {
			available = text.FormatBytes(*s.RoomBytes) + " is available to mirrors"
		}
		t.Line("disk space: the replicas need %s, and %s", text.FormatBytes(s.DiskBytes), available)
		if s.StoreBytes > 0 {
			t.Line("object store: the tiered topics need about %s, and use the disks as far as there is space", text.FormatBytes(s.StoreBytes))
		}
	}
	for _, r := range risks {
		if len(r.Topics) == 0 {
			t.Line("risk: %s", r.Message)
		} else {
			t.Line("risk for %s: %s", client.Some(r.Topics), r.Message)
		}
	}
}
