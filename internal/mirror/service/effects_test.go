package service

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/mirror/mirrorrpc"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	mirrorv1 "github.com/chronik-stream/chronik/proto/mirror/v1"
)

func TestAnUndoAdvisesTheUpgradeOfAnOldCoordinator(t *testing.T) {
	s := &Service{o: Options{RevertOffsets: func(context.Context, *metadata.Image, *mirrorv1.RevertRequest) (*mirrorv1.RevertResponse, error) {
		return nil, fmt.Errorf("node 2: %w", status.Error(codes.Unimplemented, "unknown method"))
	}}}
	plan := &adminv1.ReverseMirrorResponse{Topics: []*adminv1.ReverseMirrorResponse_Topic{{Name: "t"}}}
	err := s.addGroups(t.Context(), metadata.Empty(), &adminv1.UndoCutoverRequest{}, plan)
	if err == nil || !strings.Contains(err.Error(), "upgrade all nodes") {
		t.Errorf("got %v, want the advice to upgrade", err)
	}
}

func TestAFailedRevertReportsThatNoTruncationWasAttempted(t *testing.T) {
	s := &Service{o: Options{RevertOffsets: func(context.Context, *metadata.Image, *mirrorv1.RevertRequest) (*mirrorv1.RevertResponse, error) {
		return nil, errors.New("a transaction is open")
	}}}
	plan := &adminv1.ReverseMirrorResponse{Topics: []*adminv1.ReverseMirrorResponse_Topic{{Name: "t"}}}
	_, err := s.revert(t.Context(), metadata.Empty(), &adminv1.UndoCutoverRequest{}, plan, false)
	if coded, ok := errors.AsType[*metadata.Error](err); !ok || coded.Code != kerr.OperationNotAttempted.Code {
		t.Errorf("got %#v, want OPERATION_NOT_ATTEMPTED", err)
	}
}

func TestAnUndoDoesNotTreatAHiddenTopicIDAsANewOne(t *testing.T) {
	o := &origins{topics: map[string]kmsg.MetadataResponseTopic{"t": {}}}
	origin := &clusterv1.MirrorTopic{State: clusterv1.MirrorState_MIRROR_STATE_FAILED_OVER, SourceTopicId: []byte{15: 7}}
	if got, _ := o.compareMetadata(&metadata.Topic{Name: "t", Mirror: origin}); !strings.Contains(got, "no longer reports its topic ID") {
		t.Errorf("the obstacle is %q", got)
	}
}

func TestTheSchemaPreviewCoversNewTopicsAndOtherMirrors(t *testing.T) {
	excluding := &clusterv1.Mirror{Name: "a", SourceClusterId: "source", ExcludeTopics: []string{metadata.SchemaRegistryTopic}}
	img, _ := metadata.Empty().Apply(1, []*metadata.Record{
		metadata.MirrorRecord(excluding),
		metadata.MirrorRecord(&clusterv1.Mirror{Name: "b", SourceClusterId: "other"}),
		metadata.MirrorRecord(&clusterv1.Mirror{Name: "c", SourceClusterId: "source"}),
		metadata.MirrorClaimRecord("a", metadata.TopicEntry("deleted", nil), metadata.ClaimShared),
		metadata.TopicRecord(metadata.ID{1}, "local"),
	})
	if got := schemaReader(img, excluding, "source").GetName(); got != "c" {
		t.Errorf("the schemas are read by mirror %q", got)
	}
	listed := map[string]metadata.ID{"local": {2}, "deleted": {3}, "new": {4}}
	if got := strings.Join(newCopies(img, excluding, listed), " "); got != "new" {
		t.Errorf("the copies are %q", got)
	}
}

func TestAPlanFollowsANewLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		id := metadata.ID{1}
		ledBy := func(node int32) *metadata.Image {
			img, _ := metadata.Empty().Apply(1, []*metadata.Record{
				metadata.BrokerRecord(&metadata.Broker{ID: node, Listeners: []metadata.Listener{{Host: "h", Port: 9092}}}),
				metadata.TopicRecord(id, "t"),
				metadata.PartitionRecord(id, &metadata.Partition{Leader: node, Replicas: []int32{node}, ISR: []int32{node}, Directories: make([]metadata.ID, 1)}),
			})
			return img
		}
		s := &Service{o: Options{Cluster: fixedCluster{img: ledBy(2)}}}
		s.o.EpochEnds = func(_ context.Context, node int32, _ *mirrorv1.EpochEndsRequest) (*mirrorv1.EpochEndsResponse, error) {
			if node != 2 {
				return nil, errors.New("not the leader")
			}
			return &mirrorv1.EpochEndsResponse{Offsets: []int64{3}, LogStarts: []int64{0}}, nil
		}
		topics := []*adminv1.ReverseMirrorResponse_Topic{{Name: "t", Points: []*clusterv1.MirrorPoint{{Offset: 5}}}}
		cuts, err := s.findEarlyCuts(t.Context(), ledBy(1), topics)
		if err != nil || !slices.Equal(cuts[id], []mirrorrpc.Cut{{Index: 0, Offset: 3, Lost: true}}) {
			t.Errorf("got %v and %v, want a cut at offset 3", cuts, err)
		}
	})
}
