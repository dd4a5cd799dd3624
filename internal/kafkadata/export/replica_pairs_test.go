package export

import (
	"testing"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
)

func TestATopicWithTwoReplicasNeedsItsOwnMinimumISR(t *testing.T) {
	image := kraft.NewImage()
	for _, data := range []any{
		kraft.RegisterBroker{BrokerID: 1},
		kraft.RegisterBroker{BrokerID: 2},
		kraft.RegisterBroker{BrokerID: 3},
		kraft.Topic{Name: "pair", TopicID: kraft.UUID{1}},
		kraft.Partition{TopicID: kraft.UUID{1}, Replicas: []int32{1, 2}},
		kraft.Topic{Name: "triple", TopicID: kraft.UUID{2}},
		kraft.Partition{TopicID: kraft.UUID{2}, Replicas: []int32{1, 2, 3}},
		kraft.Topic{Name: "configured", TopicID: kraft.UUID{3}},
		kraft.Partition{TopicID: kraft.UUID{3}, Replicas: []int32{1, 2}},
		kraft.Config{ResourceType: int8(config.KindTopic), ResourceName: "configured", Name: minISR, Value: new("1")},
	} {
		if err := image.Apply(kraft.Record{Data: data}); err != nil {
			t.Fatal(err)
		}
	}
	var r report
	r.replicaPairs(image)
	if findings := r.findings(); len(findings) != 1 || findings[0].Subject != "topic pair" {
		t.Errorf("the findings are %v", findings)
	}
}
