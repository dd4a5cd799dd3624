package mirror_test

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

func TestAnUnusableDeadLetterTopicIsNoted(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startPair(t, testcluster.Options{Properties: map[string]string{
			"errors.deadletterqueue.auto.create.topics.enable": "true", "errors.deadletterqueue.topic.name.prefix": "d",
		}}, testcluster.Options{})
		const setting, optIn = "errors.deadletterqueue.topic.name", "errors.deadletterqueue.group.enable=true"
		const unusable = "workers: it cannot use its dead-letter topic here ("
		src.CreateTopic("jobs", 1, -1)
		src.Produce("jobs", 0, "first")
		src.setOffsetReset("workers", "earliest")
		src.setGroupConfig("workers", setting, "dlq.jobs")
		src.setGroupConfig("unrelated", setting, "dlq.other")
		src.receiveJob("first", kgo.AckAccept)
		dst.mirrorAll()
		dst.awaitSyncNote(unusable+"the topic does not exist", true)
		src.CreateTopic("dlq.jobs", 1, -1, optIn)
		dst.awaitSyncNote("dead-letter", false)

		src.CreateTopic("dead.jobs", 1, -1, optIn)
		src.setGroupConfig("workers", setting, "dead.jobs")
		dst.awaitSyncNote(unusable+"the name does not start with", true)
		dst.change(clusterv1.ChangeMirror_ACTION_FAILOVER)
		dst.awaitSyncNote("dead-letter", false)
	})
}

func TestPendingDeadLettersDoNotKeepTheOffsetsOfAFormerPrimary(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		src, dst := startPair(t, testcluster.Options{}, testcluster.Options{})
		const optIn = "errors.deadletterqueue.group.enable"
		src.CreateTopic("jobs", 1, -1)
		src.CreateTopic("dlq.jobs", 1, -1, optIn+"=true")
		src.Produce("jobs", 0, "first")
		src.setOffsetReset("workers", "earliest")
		src.setGroupConfig("workers", "errors.deadletterqueue.topic.name", "dlq.jobs")
		src.setTopic("dlq.jobs", optIn, "false")
		src.receiveJob("first", kgo.AckReject)
		dst.mirrorAll()
		dst.awaitShareStart(0)
		awaitCopied(src, dst, "jobs")
		dst.failOver("jobs", "dlq.jobs")
		dst.receiveJob("first", kgo.AckAccept)
		dst.awaitShareStart(1)

		_, err := src.reverse(true)
		testcluster.Must(t, err)
		testcluster.Must(t, dst.Stop()) // so that a sweep of the share state precedes the copy
		time.Sleep(5 * time.Minute)
		dst.StartAll()
		src.awaitShareStart(1)
	})
}
