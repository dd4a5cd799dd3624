package forecast

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/mirror"
)

// healthy returns a plan without risks: two topics of 2 GiB, and three brokers with 4 GiB of room each.
func healthy() *Plan {
	p := &Plan{ReplicationFactor: 3, Rooms: []*int64{new(int64(4 << 30)), new(int64(4 << 30)), new(int64(4 << 30))}}
	p.DiskRooms = p.Rooms
	for _, name := range []string{"a", "b"} {
		t := Topic{Name: name, ReplicationFactor: 3, PartitionBytes: map[int32]int64{0: 1 << 30, 1: 1 << 30}, Settings: map[string]mirror.Setting{}}
		t.set("cleanup.policy=delete", "retention.ms=4096000", "delete.retention.ms=1", "message.format.version=0.11.0-IV2")
		p.Topics = append(p.Topics, t)
	}
	return p
}

func (t *Topic) set(settings ...string) {
	for _, setting := range settings {
		name, value, _ := strings.Cut(setting, "=")
		t.Settings[name] = mirror.Setting{Value: value, Origin: mirror.OriginTopic}
	}
}

func TestRisks(t *testing.T) {
	tierLarge := func(p *Plan) {
		p.Topics[0].PartitionBytes[0] = 1 << 40
		p.Topics[0].set("remote.storage.enable=true", "retention.ms=-1")
	}
	for name, c := range map[string]struct {
		change func(*Plan)
		want   []string // the start of each risk
	}{
		"just fits":          {func(*Plan) {}, nil},
		"one byte too large": {func(p *Plan) { p.Topics[0].PartitionBytes[0]++ }, []string{": the copy needs 12"}},
		"unknown room":       {func(p *Plan) { p.Topics[0].PartitionBytes[0], p.Rooms[1] = 1<<40, nil }, nil},
		"unknown sizes":      {func(p *Plan) { p.SizeError = errors.New("denied") }, []string{": the sizes of the topics are unknown, so check the free disk space yourself: denied"}},
		"no store":           {tierLarge, []string{": the copy needs 3", "a: tiered at the source", "a: a partition is larger"}},
		"small disks":        {func(p *Plan) { p.DiskRooms = []*int64{new(int64(1<<30 - 1))} }, []string{"a b: a partition is larger"}},
		"a store": {func(p *Plan) {
			tierLarge(p)
			p.CanTier = true
		}, nil},
		"enough rate":      {func(p *Plan) { p.MaxBytesPerSecond = 350_000 }, nil},
		"too low a rate":   {func(p *Plan) { p.MaxBytesPerSecond = 349_000 }, []string{": the source receives about 1"}},
		"fewer replicas":   {func(p *Plan) { p.ReplicationFactor = 2 }, []string{"a b: the replication factor is 3 at the source, but 2"}},
		"new ID":           {func(p *Plan) { p.Topics[1].NewID = true }, []string{"b: the copy cannot have the source's topic ID"}},
		"short retention":  {func(p *Plan) { p.Topics[1].set("retention.ms=60000") }, []string{"b: retention.ms is below"}},
		"short tombstones": {func(p *Plan) { p.Topics[1].set("retention.ms=1", "cleanup.policy=compact") }, []string{"b: delete.retention.ms is below"}},
		"old format":       {func(p *Plan) { p.Topics[0].set("message.format.version=0.10.2-IV0") }, []string{"a: message.format.version"}},
		"notes":            {func(p *Plan) { p.Topics[0].Notes = []string{"x is not copied"} }, []string{"a: x is not copied"}},
		"denied":           {func(p *Plan) { p.Topics[0].ConfigError = errors.New("denied") }, []string{"a: not copied while"}},
	} {
		p := healthy()
		c.change(p)
		var got []string
		for _, r := range p.Risks() {
			got = append(got, strings.Join(r.GetTopics(), " ")+": "+r.GetMessage())
		}
		if !slices.EqualFunc(got, c.want, strings.HasPrefix) {
			t.Errorf("%s: the risks are %q, want %q", name, got, c.want)
		}
	}
}

func TestATieredTopicNeedsTheStoreOnce(t *testing.T) {
	p := healthy()
	p.CanTier = true
	p.Topics[0].set("remote.storage.enable=true")
	if s := p.Space(); s.GetDiskBytes() != 6<<30 || s.GetStoreBytes() != 2<<30 || s.GetRoomBytes() != 12<<30 || s.GetTopicBytes()["b"] != 2<<30 {
		t.Errorf("the space is %v", s)
	}
}
