package binding

import (
	"context"
	"fmt"

	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// Controller reads and changes the cluster metadata.
type Controller interface {
	// Image returns this node's newest metadata.
	Image() *metadata.Image
	// Submit sends a command to the controller, and returns when Image has its changes.
	Submit(ctx context.Context, cmd *clusterv1.Command) (*clusterv1.Answer, error)
}

// CreateTopic creates a topic on the broker's own behalf. It is no error if another broker has just created it.
func CreateTopic(ctx context.Context, ctl Controller, topic *clusterv1.CreateTopics_Topic) (*metadata.Topic, error) {
	answer, err := ctl.Submit(ctx, &clusterv1.Command{Kind: &clusterv1.Command_CreateTopics{
		CreateTopics: &clusterv1.CreateTopics{Topics: []*clusterv1.CreateTopics_Topic{topic}},
	}})
	if err != nil {
		return nil, err
	}
	if err := metadata.AnswerError(answer); err != nil {
		return nil, err
	}
	for _, t := range answer.GetCreateTopics().GetTopics() {
		if c := int16(t.GetCode()); c != 0 && c != metadata.CodeTopicAlreadyExists {
			return nil, &metadata.Error{Code: c, Message: t.GetMessage()}
		}
	}
	if t := ctl.Image().TopicByName(topic.GetName()); t != nil {
		return t, nil
	}
	return nil, fmt.Errorf("%s was created but is not in this broker's metadata yet", topic.GetName())
}
