package node

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/chronik-stream/chronik/internal/logdirs"
	"github.com/chronik-stream/chronik/internal/platform/chans"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
)

// registrationNotes keeps what the data directory knows of the broker's registrations up to date. A directory that knows less than the cluster is taken for an
// older copy of itself at the next start, and its replicas leave the in-sync sets.
type registrationNotes struct {
	save        func(datadir.Registration) error
	incarnation [16]byte // of this process
	log         *slog.Logger
	refused     chan struct{} // one token: a note has found no space

	saving  chan struct{} // a mutex, locked by sending: it is held across save, and a wait for a sync.Mutex would stop the fake time of tests
	latest  datadir.Registration
	unsaved bool // the directory lacks latest
}

func (n *Node) newRegistrationNotes() *registrationNotes {
	return &registrationNotes{
		save: func(r datadir.Registration) error {
			return n.reserve.Room(func() error { return datadir.SaveRegistration(n.dir.fs, n.dir.path, r) })
		},
		incarnation: n.life.incarnation, log: n.log, refused: make(chan struct{}, 1), saving: make(chan struct{}, 1), latest: n.dir.registered,
	}
}

// note makes a change durable. A directory that has never had an epoch is not compared, and gets no note.
func (r *registrationNotes) note(change func(*datadir.Registration)) error {
	r.saving <- struct{}{}
	defer func() { <-r.saving }()
	next := r.latest
	if change(&next); next.Epoch == 0 {
		return nil
	}
	err := r.save(next)
	r.latest, r.unsaved = next, err != nil
	return err
}

// noteAtStart leaves the note to Run when the disk is full: a node has to start, so that topics can be deleted.
func (r *registrationNotes) noteAtStart(change func(*datadir.Registration)) error {
	err := r.note(change)
	if !vfs.OutOfSpace(err) {
		return err
	}
	r.log.Warn("cannot record broker registration: disk full; retrying when there is space", "error", err)
	chans.Signal(r.refused)
	return nil
}

// Run makes up for the notes that have found no space, until ctx ends.
func (r *registrationNotes) Run(ctx context.Context) error {
	var again <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-r.refused:
		case <-again:
		}
		again = nil
		if err := r.retry(); err != nil {
			r.log.Debug("cannot record broker registration yet", "error", err) // the store tells of a disk that fails
			again = time.After(noteRetry)
		}
	}
}

// noteRetry is how often a note is tried again. It is less than a node takes to notice that it has space, and to enter in-sync sets.
const noteRetry = logdirs.CheckInterval / 4

func (r *registrationNotes) retry() error {
	r.saving <- struct{}{}
	defer func() { <-r.saving }()
	if !r.unsaved {
		return nil
	}
	err := r.save(r.latest)
	r.unsaved = err != nil
	return err
}

func (r *registrationNotes) begin(next *datadir.Registration) { *next = next.Begin(r.incarnation) }

// stopped notes the epoch of the last stop, which was clean, until this process registers.
func (r *registrationNotes) stopped(epoch int64) error {
	return r.noteAtStart(func(next *datadir.Registration) { next.Stopped = epoch })
}

// registering notes that this process is about to register: it may end before it has noted its epoch.
func (r *registrationNotes) registering() error { return r.noteAtStart(r.begin) }

// registered notes the epoch of this process.
func (r *registrationNotes) registered(epoch int64) error {
	return r.noteAtStart(func(next *datadir.Registration) { *next = datadir.Registration{Epoch: epoch} })
}

// noteWait is how long a stop waits for a slow disk before it tells the others.
const noteWait = time.Second

// stopping notes that this process is about to tell the others that it stops: it may be killed before it has stopped. The error says that it cannot be noted.
// A disk that is only slow is not waited for: that costs a comparison of logs at most, and without a word to the others the partitions would stay here.
func (r *registrationNotes) stopping(writing *sync.WaitGroup) error {
	noted := make(chan error, 1)
	writing.Go(func() { noted <- r.note(r.begin) })
	select {
	case err := <-noted:
		return err
	case <-time.After(noteWait):
		r.log.Warn("shutdown is not recorded in the data directory yet", "waited", noteWait)
		return nil
	}
}
