package logdirs

import (
	"fmt"

	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
)

// A secondary disk can return as an older copy of itself, such as a snapshot of its volume. The controller cannot
// detect that: the node has not restarted, or its metadata directory shows a clean shutdown. An outdated log would then
// lead and truncate the other replicas. So the metadata directory records how far the logs of the disk reached.

// saveExtent records the directory's broker epoch and, if it is closed, the ends of its logs.
func (d *disk) saveExtent(closed bool) {
	e := datadir.Extent{Epoch: d.noted.Load(), Closed: closed}
	if closed {
		for _, l := range d.logs.Logs() {
			if end := l.DurableEnd(); end > 0 {
				e.Ends = append(e.Ends, datadir.LogEnd{TopicID: l.ID().TopicID, Partition: l.ID().Partition, Offset: end})
			}
		}
	}
	p := d.m.primary
	if err := p.reserve.Room(func() error { return datadir.SaveExtent(p.fs, p.path, d.id, e) }); err != nil {
		d.m.o.Logger.Warn("cannot record the state of data directory; an older copy of it may go unnoticed", "data_dir", d.path, "error", err)
	}
}

// checkExtent marks the recovered logs that lack records as incomplete. It then removes the record, because the logs
// may be truncated once they serve. stoppedIn is the broker epoch of the directory's clean shutdown marker.
func (d *disk) checkExtent(stoppedIn int64) error {
	p := d.m.primary
	e, err := datadir.LoadExtent(p.fs, p.path, d.id)
	if err != nil {
		return err
	}
	ends := map[storage.MoveID]int64{}
	for _, l := range e.Ends {
		ends[storage.MoveID{TopicID: l.TopicID, Partition: l.Partition}] = l.Offset
	}
	// With the marker of the last shutdown, a log is shorter only if the operator has accepted a loss with repair-log.
	comparable := d.registered > 0 && d.registered <= e.Epoch && stoppedIn != e.Epoch
	for _, l := range d.logs.Logs() {
		var reason string
		switch end := ends[l.ID().MoveID()]; {
		case !comparable || l.Err() != nil:
		case l.End() < end:
			reason = fmt.Sprintf("its disk returned without offsets %d to %d, so it is probably an older copy", l.End(), end-1)
		case !e.Closed && d.registered < e.Epoch:
			reason = fmt.Sprintf("its disk is an older copy, and may lack the offsets from %d on", l.End())
		}
		if reason != "" {
			if err := l.MarkIncomplete(reason); err != nil {
				return err
			}
		}
	}
	return datadir.RemoveExtent(p.fs, p.path, d.id)
}
