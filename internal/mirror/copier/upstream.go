package copier

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/mirror/source"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

const upstreamTimeout = 15 * time.Second

var errRefilling = errors.New("the source is copying this compacted partition from the start, as after a failback; " +
	"check 'chronik-server mirror describe' in the source")

// withoutRefilling postpones the partitions whose source has emptied its log, until that copy is complete. Meanwhile it can lack
// this copy's last records, or both a compacted value and its successor, which would look like losses.
func (w *worker) withoutRefilling(partitions []*partition) []*partition {
	if !slices.ContainsFunc(partitions, (*partition).sourceMayRefill) {
		return partitions
	}
	lags, err := readUpstreamLags(w.ctx, w.client)
	return w.keep(partitions, func(p *partition) error {
		if !p.sourceMayRefill() {
			return nil
		}
		if err != nil {
			return err
		}
		return p.checkRefilled(lags[p.atSource()])
	})
}

// checkRefilled waits beyond the source's first copy, until it has what its origin had when that copy ended. The origin may have
// compacted records meanwhile.
func (p *partition) checkRefilled(lag time.Duration) error {
	if lag < 0 {
		p.refilled = time.Time{}
		return errRefilling
	}
	p.refilled = cmp.Or(p.refilled, time.Now())
	if lag > time.Since(p.refilled) {
		return errRefilling
	}
	p.refilled = time.Time{}
	return nil
}

func (p *partition) sourceMayRefill() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.progress.SourceLeaped(p.sourceEpoch) && p.replica.Config().Compacted()
}

// readUpstreamLags returns the lag times of the source's copies, which are negative in a first copy. Many sources cannot respond,
// so only an outage is an error.
func readUpstreamLags(ctx context.Context, from *source.Client) (map[sourcePartition]time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, upstreamTimeout)
	defer cancel()
	describe := &adminv1.Request_DescribeMirrors{DescribeMirrors: &adminv1.DescribeMirrorsRequest{}}
	resp, err := client.Call(ctx, from, &adminv1.Request{Operation: describe})
	if source.NotConnected(err) || ctx.Err() != nil || errors.Is(err, kerr.RequestTimedOut) {
		return nil, err
	}
	lags := map[sourcePartition]time.Duration{}
	for _, m := range resp.GetDescribeMirrors().GetMirrors() {
		for _, t := range m.GetTopics() {
			state := t.GetOrigin().GetState()
			if state == clusterv1.MirrorState_MIRROR_STATE_PROMOTED || state == clusterv1.MirrorState_MIRROR_STATE_FAILED_OVER {
				continue
			}
			for i, p := range t.GetPartitions() {
				lag := time.Duration(p.GetLagMs()) * time.Millisecond
				if p.GetState().GetPhase() == clusterv1.MirrorPhase_MIRROR_PHASE_TRUNCATING {
					lag = -1
				}
				lags[sourcePartition{t.GetName(), int32(i)}] = lag
			}
		}
	}
	return lags, nil
}
