package mirror_test

import (
	"fmt"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/metadata"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// everything returns the mirror that selects all topics and groups.
func everything() *clusterv1.Mirror {
	return &clusterv1.Mirror{Name: mirrorName, Topics: []string{".*"}, Groups: []string{".*"}}
}

// tryCreate requests a mirror, as "mirror create" does.
func (c *cluster) tryCreate(m *clusterv1.Mirror) error {
	_, err := client.Call(c.Ctx, c.Kafka, &adminv1.Request{Operation: &adminv1.Request_CreateMirror{
		CreateMirror: &adminv1.CreateMirrorRequest{Mirror: m, ProducersRestarted: true},
	}})
	return err
}

// mirrorAll mirrors all topics and groups.
func (c *cluster) mirrorAll() {
	c.T.Helper()
	c.Must(c.tryCreate(everything()))
}

// change pauses, resumes, promotes or fails over some topics, or the whole mirror. It does not wait for a cutover.
func (c *cluster) change(action clusterv1.ChangeMirror_Action, topics ...string) {
	c.T.Helper()
	_, err := client.Call(c.Ctx, c.Kafka, &adminv1.Request{Operation: &adminv1.Request_ChangeMirror{
		ChangeMirror: &adminv1.ChangeMirrorRequest{Mirror: mirrorName, Action: action, Topics: topics},
	}})
	c.Must(err)
}

// describe returns the description of the only mirror.
func (c *cluster) describe() *adminv1.MirrorDescription {
	c.T.Helper()
	return c.describeAll()[0]
}

func (c *cluster) describeAll() []*adminv1.MirrorDescription {
	c.T.Helper()
	resp, err := client.Call(c.Ctx, c.Kafka, &adminv1.Request{Operation: &adminv1.Request_DescribeMirrors{
		DescribeMirrors: &adminv1.DescribeMirrorsRequest{},
	}})
	c.Must(err)
	return resp.GetDescribeMirrors().GetMirrors()
}

// awaitState waits until a topic is in a state, and returns its reason.
func (c *cluster) awaitState(topic string, state clusterv1.MirrorState) (reason string) {
	c.T.Helper()
	c.AwaitImage(fmt.Sprintf("%s of %s", state, topic), func(img *metadata.Image) bool {
		t := img.TopicByName(topic)
		if t == nil {
			return false
		}
		reason = t.Mirror.GetReason()
		return t.Mirror.GetState() == state
	})
	return reason
}

// awaitWritable waits for the end of a cutover.
func (c *cluster) awaitWritable(topics ...string) {
	c.T.Helper()
	for _, topic := range topics {
		c.AwaitImage("the cutover of "+topic, func(img *metadata.Image) bool {
			t := img.TopicByName(topic)
			return t != nil && !t.ReadOnly()
		})
	}
}
