package objectstore

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/client/health"
	"github.com/chronik-stream/chronik/internal/objectstore"
)

func TestARepairWithdrawsTheAdviceToTruncate(t *testing.T) {
	withSite(t, 1, func(s *site) {
		s.offload(1)
		key := s.keys(".data")[0]
		content, err := objectstore.ReadAll(s.Ctx, s.raw, key, 1<<20)
		s.Must(err)
		s.Must(s.raw.Delete(s.Ctx, key))
		consumer := s.NewClient(kgo.ConsumeTopics(topic))
		s.awaitStatus("the last failed read", true)
		consumer.Close()
		s.awaitStatus("with lost records", true)

		s.Must(objectstore.PutBytes(s.Ctx, s.raw, key, content))
		s.awaitStatus("with lost records", false)
		status, err := health.CheckOver(s.Ctx, s.Net.Host("client"), s.Kafka, s.Kafka.SeedBrokers(), time.Second)
		s.Must(err)
		if strings.Contains(fmt.Sprint(status.Problems), "topic truncate") {
			s.T.Errorf("problems after the repair: %q", status.Problems)
		}
	})
}
