package controller

import (
	"fmt"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

const ownFeature = "chronik.example.version"

// The features of two releases: the later one has two more rows in its table.
var (
	earlierRelease = metadata.SupportedFeatures()[:1]
	laterRelease   = []metadata.FeatureRange{earlierRelease[0], {Name: metadata.TransactionVersion, Max: 2}, {Name: ownFeature, Max: 1}}
)

// featureCluster is a cluster whose controller runs a given release.
type featureCluster struct {
	t       *testing.T
	img     *metadata.Image
	release []metadata.FeatureRange
	ids     byte
}

func formedBy(t *testing.T, release []metadata.FeatureRange) *featureCluster {
	c := &featureCluster{t: t, img: metadata.Empty(), release: release}
	c.expect(c.do(&clusterv1.Command{Kind: &clusterv1.Command_FormCluster{FormCluster: &clusterv1.FormCluster{ClusterId: "c"}}}), "")
	c.release = laterRelease
	return c
}

func (c *featureCluster) newID() metadata.ID {
	c.ids++
	return metadata.ID{c.ids, 15: 200}
}

func (c *featureCluster) apply(records ...*metadata.Record) {
	c.img, _ = c.img.Apply(c.img.Index()+1, records)
}

// do decides and applies a command, and returns the message with which it was rejected.
func (c *featureCluster) do(cmd *clusterv1.Command) string {
	records, answer := Decide(c.img, cmd, Env{Features: c.release, NewID: c.newID, Intn: func(int) int { return 0 }})
	c.apply(records...)
	if err := metadata.AnswerError(answer); err != nil {
		return err.Error()
	}
	for _, t := range answer.GetCreateTopics().GetTopics() {
		if t.GetCode() != 0 {
			return t.GetMessage()
		}
	}
	return ""
}

// expect checks a rejection for a part of its text. "" expects success.
func (c *featureCluster) expect(rejection, want string) {
	c.t.Helper()
	if !strings.Contains(rejection, want) || want == "" && rejection != "" {
		c.t.Errorf("got %q, want %q", rejection, want)
	}
}

func (c *featureCluster) register(node int32, release []metadata.FeatureRange) string {
	incarnation := c.newID()
	req := &clusterv1.RegisterRequest{
		NodeId: node, ClusterId: "c", Incarnation: incarnation[:], Directories: [][]byte{{byte(node), 15: 100}},
		Listeners: []*clusterv1.Listener{{Host: "h", Port: node}}, RaftAddress: fmt.Sprint("h:", node),
	}
	for _, f := range release {
		req.Features = append(req.Features, &clusterv1.FeatureRange{Name: f.Name, Min: f.Min, Max: f.Max})
	}
	if why := c.do(&clusterv1.Command{Kind: &clusterv1.Command_RegisterBroker{RegisterBroker: &clusterv1.RegisterBroker{Request: req}}}); why != "" {
		return why
	}
	unfence := &clusterv1.UnfenceBroker{BrokerId: node, BrokerEpoch: c.img.Broker(node).Epoch}
	return c.do(&clusterv1.Command{Kind: &clusterv1.Command_UnfenceBroker{UnfenceBroker: unfence}})
}

func (c *featureCluster) update(how clusterv1.UpgradeType, levels ...metadata.Feature) string {
	cmd := &clusterv1.UpdateFeatures{}
	for _, f := range levels {
		cmd.Updates = append(cmd.Updates, &clusterv1.UpdateFeatures_Update{Name: f.Name, Level: f.Level, Type: how})
	}
	return c.do(&clusterv1.Command{Kind: &clusterv1.Command_UpdateFeatures{UpdateFeatures: cmd}})
}

func (c *featureCluster) upgrade(levels ...metadata.Feature) string {
	return c.update(clusterv1.UpgradeType_UPGRADE_TYPE_UPGRADE, levels...)
}

func (c *featureCluster) create(name string) string {
	topics := []*clusterv1.CreateTopics_Topic{{Name: name, NumPartitions: 1, ReplicationFactor: 1}}
	return c.do(&clusterv1.Command{Kind: &clusterv1.Command_CreateTopics{CreateTopics: &clusterv1.CreateTopics{Topics: topics}}})
}

func (c *featureCluster) wantLevels(transactions, own int32) {
	c.t.Helper()
	if c.img.FeatureLevel(metadata.TransactionVersion) != transactions || c.img.FeatureLevel(ownFeature) != own {
		c.t.Errorf("the levels are %v, want %d and %d", c.img.Features(), transactions, own)
	}
}

func transactionsAt(level int32) metadata.Feature {
	return metadata.Feature{Name: metadata.TransactionVersion, Level: level}
}

var ownEnabled = metadata.Feature{Name: ownFeature, Level: 1}

func TestANewClusterHasTheHighestLevels(t *testing.T) {
	c := formedBy(t, laterRelease)
	c.wantLevels(2, 1)
	c.expect(c.register(1, laterRelease), "")
	c.expect(c.register(2, earlierRelease), "the cluster is at chronik.example.version=1, which the node's release does not support")
}

func TestFeaturesInARollingUpgrade(t *testing.T) {
	c := formedBy(t, earlierRelease)
	c.expect(c.register(1, laterRelease), "")
	c.expect(c.register(2, laterRelease), "")
	c.expect(c.register(2, earlierRelease), "") // a rollback
	c.expect(c.upgrade(transactionsAt(0)), "")
	c.expect(c.upgrade(transactionsAt(1)), "node 2 runs a release that does not support this feature")
	c.expect(c.register(2, laterRelease), "")

	c.expect(c.upgrade(ownEnabled, transactionsAt(3)), "the controller supports levels 0 to 2")
	c.expect(c.upgrade(transactionsAt(-1)), "the controller supports levels 0 to 2")
	c.wantLevels(0, 0)
	c.expect(c.upgrade(transactionsAt(1)), "")
	c.expect(c.upgrade(ownEnabled, transactionsAt(2)), "")
	for how := clusterv1.UpgradeType_UPGRADE_TYPE_UPGRADE; how <= clusterv1.UpgradeType_UPGRADE_TYPE_UNSAFE_DOWNGRADE; how++ {
		c.expect(c.update(how, transactionsAt(0)), "never lowered")
		c.expect(c.update(how, transactionsAt(1)), "never lowered")
	}
	c.wantLevels(2, 1)
	c.expect(c.register(2, earlierRelease), "upgrade the node")
}

func TestFeaturesRequireAMetadataVersion(t *testing.T) {
	c := formedBy(t, []metadata.FeatureRange{}) // by a release without levels
	c.expect(c.register(1, laterRelease), "")
	c.expect(c.upgrade(ownEnabled), "requires metadata.version=32")
	c.expect(c.upgrade(ownEnabled, metadata.Feature{Name: metadata.MetadataVersion, Level: metadata.LevelFeatures}), "")
	c.wantLevels(0, 1)
}

func TestNamesOfInternalTopicsAreReserved(t *testing.T) {
	c := formedBy(t, earlierRelease)
	c.expect(c.register(1, laterRelease), "")
	c.expect(c.create("__transaction_state"), "reserved for the internal topic of the feature transaction.version")
	c.expect(c.create("__share_group_state"), "reserved for the internal topic of the feature share.version")
	c.expect(c.create("__consumer.offsets"), "collides with the internal topic __consumer_offsets")
	c.expect(c.create("__consumer_offsets"), "")
	c.expect(c.create("__transaction_states"), "")

	c.expect(c.upgrade(transactionsAt(1)), "")
	c.expect(c.create("__transaction.state"), "collides with the internal topic __transaction_state")
	c.expect(c.create("__transaction_state"), "")
	if !c.img.IsInternalTopic("__transaction_state") || c.img.IsInternalTopic("__transaction_states") {
		t.Error("only __transaction_state is internal")
	}
	c.expect(c.upgrade(transactionsAt(2)), "") // its own topic is not in the way
}

func TestAUsersTopicWithAReservedNameBlocksItsFeature(t *testing.T) {
	for _, name := range []string{"__transaction_state", "__transaction.state"} {
		c := formedBy(t, earlierRelease)
		c.expect(c.register(1, laterRelease), "")
		c.apply(metadata.TopicRecord(c.newID(), name)) // created under an earlier release
		if c.img.IsInternalTopic(name) {
			t.Errorf("the user's topic %s is internal", name)
		}
		c.expect(c.upgrade(transactionsAt(2)), fmt.Sprintf("the topic %q has the name of the feature's internal topic", name))
		c.expect(c.upgrade(ownEnabled), "")
		topics := []*clusterv1.DeleteTopics_Topic{{Name: name}}
		c.expect(c.do(&clusterv1.Command{Kind: &clusterv1.Command_DeleteTopics{DeleteTopics: &clusterv1.DeleteTopics{Topics: topics}}}), "")
		c.expect(c.upgrade(transactionsAt(2)), "")
	}
}
