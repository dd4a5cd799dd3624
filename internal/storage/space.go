package storage

// Space selects which appends a nearly full disk still accepts. It restricts only partitions with other
// replicas: other nodes may have space, and rejecting a record here loses nothing. Appends of transaction
// markers alone and appends to internal topics are exempt. The remaining space is for those appends, partitions
// with one replica, deletions and the next startup.
type Space int32

// The values of Space, from most to least free space.
const (
	SpaceForAll       Space = iota
	SpaceForFollowers       // appends from clients are rejected
	SpaceForNone            // appends from clients and from leaders are rejected
)

type lackOfSpace struct {
	space Space
	why   error
}

// SetSpace sets which appends are accepted. The others fail with an error that wraps why, which should wrap
// syscall.ENOSPC. If s is stricter than the previous value, the directory also starts to free space.
func (d *Directory) SetSpace(s Space, why error) {
	if s == SpaceForAll {
		d.lack.Store(nil)
		return
	}
	if before := d.lack.Swap(&lackOfSpace{s, why}); before == nil || before.space < s {
		d.freeSpace()
	}
}

// HasRoomToFollow reports whether the disk has room for records from the leader, as far as is known without a
// write.
func (l *Log) HasRoomToFollow() bool { return l.HasRoom(false) }

// HasRoom is HasRoomToFollow, but with leads for records from clients.
func (l *Log) HasRoom(leads bool) bool { return l.roomFor(l.options.Load().Internal, leads) == nil }

// roomFor returns nil if the disk has room for an append, and otherwise the error for the append. leads is set
// if this replica leads the partition. Essential appends may use the reserve: those to internal topics, and
// transaction markers, for which read_committed consumers wait.
func (l *Log) roomFor(essential, leads bool) error {
	lack := l.dir.lack.Load()
	switch {
	case l.dir.reserve.Rejects(essential):
		return errDiskFull
	case lack != nil && (leads || lack.space == SpaceForNone) && !essential && l.replicated.Load():
		return lack.why
	case !essential && l.options.Load().Copied:
		return l.dir.CheckCopyRoom()
	}
	return nil
}

// LowSpace returns the free bytes of a disk below which its replicated partitions reject writes from clients.
func LowSpace(total uint64) uint64 { return min(total/20, 5<<30) }
