// Package forecast predicts the disk space that a new mirror needs, and the settings that will cause trouble.
//
// It does no I/O, and starts no goroutine.
package forecast

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/mirror"
	"github.com/chronik-stream/chronik/internal/platform/text"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

// shortRetention is the retention below which a routine outage is likely to stop a topic.
const shortRetention = time.Hour

// Plan describes a new mirror, and the cluster that receives the copy.
type Plan struct {
	Topics []Topic
	// SizeError is why the sizes of the topics are unknown, or nil.
	SizeError error
	// Rooms has the free bytes that copies may use on each running broker. An entry is nil if they are unknown.
	Rooms []*int64
	// DiskRooms is like Rooms, for the broker's disk with the most room. A partition must fit on one disk.
	DiskRooms         []*int64
	ReplicationFactor int
	CanTier           bool
	MaxBytesPerSecond int64 // of each broker; 0 for no limit
}

// Topic is a selected topic of the source.
type Topic struct {
	Name              string
	ReplicationFactor int
	PartitionBytes    map[int32]int64
	// Unmeasured means that a partition has only remote records, so its size is unknown.
	Unmeasured bool
	// NewID means that the copy cannot have the source's topic ID.
	NewID    bool
	Settings map[string]mirror.Setting
	// Notes describe the properties that would differ in the copy.
	Notes       []string
	ConfigError error
}

func (t *Topic) bytes() (sum int64) {
	for _, bytes := range t.PartitionBytes {
		sum += bytes
	}
	return sum
}

func (t *Topic) tiered() bool { return mirror.TieringConfigs(t.Settings) != nil }

// limit returns the time in a property, or false if it is unlimited, unknown, or unused by the topic's cleanup.policy.
func (t *Topic) limit(name, policy string) (seconds float64, limited bool) {
	millis, err := strconv.ParseInt(t.Settings[name].Value, 10, 64)
	return float64(millis) / 1000, err == nil && millis >= 0 && strings.Contains(t.Settings["cleanup.policy"].Value, policy)
}

// Space returns nil if the sizes are unknown.
func (p *Plan) Space() *adminv1.MirrorSpace {
	if p.SizeError != nil {
		return nil
	}
	space := &adminv1.MirrorSpace{TopicBytes: map[string]int64{}}
	for _, t := range p.Topics {
		space.TopicBytes[t.Name] = t.bytes()
		if p.CanTier && t.tiered() {
			space.StoreBytes += t.bytes()
		} else {
			space.DiskBytes += t.bytes() * int64(p.ReplicationFactor)
		}
	}
	if len(p.Rooms) > 0 && !slices.Contains(p.Rooms, nil) {
		space.RoomBytes = new(int64)
		for _, room := range p.Rooms {
			*space.RoomBytes += *room
		}
	}
	return space
}

// Risks returns the risks of the whole mirror, and then those of its topics. Topics with the same risk share an entry.
func (p *Plan) Risks() (risks []*adminv1.MirrorRisk) {
	for _, message := range p.mirrorRisks() {
		risks = append(risks, &adminv1.MirrorRisk{Message: metadata.Clip(message)})
	}
	byMessage := map[string]*adminv1.MirrorRisk{}
	for _, t := range p.Topics {
		for _, message := range p.topicRisks(&t) {
			if byMessage[message] == nil {
				byMessage[message] = &adminv1.MirrorRisk{Message: metadata.Clip(message)}
				risks = append(risks, byMessage[message])
			}
			byMessage[message].Topics = append(byMessage[message].Topics, t.Name)
		}
	}
	return risks
}

func (p *Plan) mirrorRisks() (risks []string) {
	space := p.Space()
	if space == nil {
		return []string{fmt.Sprintf("the sizes of the topics are unknown, so check the free disk space yourself: %v", p.SizeError)}
	}
	if space.RoomBytes != nil && space.GetDiskBytes() > space.GetRoomBytes() {
		risks = append(risks, fmt.Sprintf("the copy needs %s of disk space, and pauses after %s; add space, exclude topics, or tier them here",
			text.FormatBytes(space.GetDiskBytes()), text.FormatBytes(space.GetRoomBytes())))
	}
	var written float64 // bytes per second; a topic that is younger than its retention receives more
	for _, t := range p.Topics {
		if seconds, limited := t.limit("retention.ms", "delete"); limited && seconds >= shortRetention.Seconds() {
			written += float64(t.bytes()) / seconds
		}
	}
	if allowed := p.MaxBytesPerSecond * int64(len(p.Rooms)); allowed > 0 && written > float64(allowed) {
		risks = append(risks, fmt.Sprintf("the source receives about %s per second, but the brokers may copy only %s; raise --max-rate, "+
			"or the copy never catches up", text.FormatBytes(int64(written)), text.FormatBytes(allowed)))
	}
	return risks
}

func (p *Plan) topicRisks(t *Topic) (risks []string) {
	if t.ConfigError != nil {
		return []string{fmt.Sprintf("not copied while the configuration cannot be read: %v", t.ConfigError)}
	}
	if t.tiered() && !p.CanTier {
		risks = append(risks, "tiered at the source, but the copy keeps the whole history on disk; "+
			"set remote.storage.url on all brokers, and run 'chronik-server cluster upgrade' if that is pending")
	}
	if t.Unmeasured {
		risks = append(risks, "the size omits the partitions whose records are all in the source's object store; check their size there")
	}
	if (!t.tiered() || !p.CanTier) && p.exceedsEveryDisk(t) {
		risks = append(risks, "a partition is larger than the free disk space of any broker; add space, or tier the topic here")
	}
	if t.ReplicationFactor > p.ReplicationFactor {
		risks = append(risks, fmt.Sprintf("the replication factor is %d at the source, but %d here; set default.replication.factor, or add brokers",
			t.ReplicationFactor, p.ReplicationFactor))
	}
	if t.NewID {
		risks = append(risks, "the copy cannot have the source's topic ID, so franz-go clients must restart after the cutover")
	}
	if seconds, limited := t.limit("retention.ms", "delete"); limited && seconds < shortRetention.Seconds() {
		risks = append(risks, "retention.ms is below one hour, and a longer outage of the mirror stops the topic; raise it at the source")
	}
	if seconds, limited := t.limit("delete.retention.ms", "compact"); limited && seconds < shortRetention.Seconds() {
		risks = append(risks, "delete.retention.ms is below one hour, and a longer lag can stop the topic; raise it at the source")
	}
	if format := t.Settings["message.format.version"].Value; strings.HasPrefix(format, "0.") && !strings.HasPrefix(format, "0.11") {
		risks = append(risks, "message.format.version is below 0.11, and such records stop the topic; copy it with MirrorMaker")
	}
	return append(risks, t.Notes...)
}

func (p *Plan) exceedsEveryDisk(t *Topic) bool {
	for _, bytes := range t.PartitionBytes {
		fits := func(room *int64) bool { return room == nil || bytes <= *room }
		if len(p.DiskRooms) > 0 && !slices.ContainsFunc(p.DiskRooms, fits) {
			return true
		}
	}
	return false
}
