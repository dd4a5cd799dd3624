package mirrors

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// DeadLetterTopics returns those of the topics that accept the dead letters of share groups, sorted. It omits the topics whose
// configuration the brokers deny. With an error, the result may be incomplete.
func DeadLetterTopics(ctx context.Context, kafka *kgo.Client, topics []string) (found []string, _ error) {
	resources, err := kadm.NewClient(kafka).DescribeTopicConfigs(ctx, topics...)
	optsIn := func(c kadm.Config) bool {
		return c.Key == "errors.deadletterqueue.group.enable" && c.MaybeValue() == "true"
	}
	for _, r := range resources {
		if slices.ContainsFunc(r.Configs, optsIn) {
			found = append(found, r.Name)
		}
	}
	slices.Sort(found)
	return found, err
}
