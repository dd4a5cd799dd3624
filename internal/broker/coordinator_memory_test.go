package broker

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/coordinator/txn"
	"github.com/chronik-stream/chronik/internal/platform/problem"
)

func TestCoordinatorsReportTheirMemoryLimits(t *testing.T) {
	for state, request := range map[string]func(*rawConn){
		"group members":     func(c *rawConn) { do[*kmsg.JoinGroupResponse](c, consumerJoin("g", ""), 3) },
		"committed offsets": func(c *rawConn) { do[*kmsg.OffsetCommitResponse](c, commitOf("g", 1, ""), 7) },
		"transactional IDs": func(c *rawConn) { (&txnClient{c, "app", txn.NoProducer}).init(4, 1000) },
	} {
		t.Run(state, func(t *testing.T) {
			inBox(t, func(t *testing.T, b *box) {
				b.topic("x", 1)
				_, err := b.broker.internalTopic(t.Context(), txn.Topic)
				b.must(err)
				b.groupTopic()
				problems := func() []problem.Problem {
					return append(b.broker.opts.Groups.Problems(), b.broker.opts.TxnCoordinator.Problems()...)
				}
				wantEqual(t, "problems before a rejection", len(problems()), 0)
				c := b.dial()
				for range 4 {
					request(c)
					time.Sleep(45 * time.Second)
					p := one(t, problems())
					if !p.Warning || !strings.Contains(p.Message, "no memory for more "+state) {
						t.Fatalf("the problem is %+v", p)
					}
				}
				time.Sleep(2 * time.Minute)
				wantEqual(t, "problems after the last rejection", len(problems()), 0)
			}, func(b *box) { b.group.MemberBytes, b.txns.Bytes = 100, 100 })
		})
	}
}
