package broker

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/metadata"
)

func TestOldClientsGetNoFeatureRangeThatStartsAtZero(t *testing.T) {
	ranges := []metadata.FeatureRange{{Name: metadata.MetadataVersion, Min: 29, Max: 32}, {Name: "chronik.example.version", Max: 1}}
	for version, want := range map[int16][]string{
		3: {metadata.MetadataVersion},
		4: {metadata.MetadataVersion, "chronik.example.version", metadata.ELRVersion},
	} {
		var names []string
		for _, f := range supportedFeatures(ranges, version) {
			names = append(names, f.Name)
		}
		wantEqual(t, "supported features", names, want)
	}
}

func TestAnAPIIsListedFromTheLevelOfItsFeature(t *testing.T) {
	const feature = "chronik.example.version"
	r := row{}.since(feature, 2)
	for level, want := range []bool{false, false, true, true} {
		img, _ := metadata.Empty().Apply(1, []*metadata.Record{metadata.FeatureRecord(feature, int32(level))})
		wantEqual(t, "listed", r.listed(img), want)
	}
}

func TestAReservedTopicIsNotCreatedAutomatically(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		b.ctl.apply(metadata.FeatureRecord(metadata.ShareVersion, 0))
		req := kmsg.NewPtrMetadataRequest()
		req.AllowAutoTopicCreation = true
		req.Topics = []kmsg.MetadataRequestTopic{{Topic: kmsg.StringPtr(metadata.ShareGroupStateTopic)}}
		got := do[*kmsg.MetadataResponse](b.dial(), req, 12).Topics[0]
		wantEqual(t, "code and internal", []any{got.ErrorCode, got.IsInternal}, []any{codeUnknownTopicOrPartition, true})
		wantEqual(t, "created", b.ctl.Image().TopicByName(metadata.ShareGroupStateTopic) != nil, false)
	})
}
