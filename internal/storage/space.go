package storage

// Space says whose records a nearly full disk still takes. It concerns partitions with replicas elsewhere: other nodes may have space, and no record is
// lost that this one does not take. What is left is for internal topics, deletions and the next start. A partition with one replica goes on until the disk
// is full.
type Space int32

// The states of a disk.
const (
	SpaceForAll       Space = iota
	SpaceForFollowers       // records of clients are refused
	SpaceForNone            // and those of leaders
)

type lackOfSpace struct {
	space Space
	why   error
}

// SetSpace sets whose records are taken. why is the reason that others get; it should wrap syscall.ENOSPC.
func (d *Directory) SetSpace(s Space, why error) {
	if s == SpaceForAll {
		d.lack.Store(nil)
		return
	}
	if before := d.lack.Swap(&lackOfSpace{s, why}); before == nil || before.space < s {
		d.freeSpace()
	}
}

// HasRoomToFollow reports whether the disk has room for what the log gets from its leader, as far as is known without a write.
func (l *Log) HasRoomToFollow() bool { return l.roomFor(l.options.Load().Internal, false) == nil }

// roomFor returns why the disk has no room for an append, as the leader of the partition or as a follower.
// Essential appends may use the reserve: those to internal topics, and transaction markers, for which read_committed
// consumers wait.
func (l *Log) roomFor(essential, leads bool) error {
	lack := l.dir.lack.Load()
	switch {
	case l.dir.reserve.Refuses(essential):
		return errDiskFull
	case lack != nil && (leads || lack.space == SpaceForNone) && !essential && l.replicated.Load():
		return lack.why
	}
	return nil
}
