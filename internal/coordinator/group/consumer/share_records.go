package consumer

import (
	"github.com/chronik-stream/chronik/internal/coordinator/group/membership"
	"github.com/chronik-stream/chronik/internal/wire"
)

// The record types of a share group's epochs and members. Its targets have the values of a consumer group's.
const (
	KeyShareProfile     int16 = 10
	KeyShareGroup       int16 = 11
	KeyShareTargetEpoch int16 = 12
	KeyShareTarget      int16 = 13
	KeyShareCurrent     int16 = 14
)

// EncodeShareGroup returns the value of a KeyShareGroup record.
func EncodeShareGroup(v GroupValue) []byte {
	w := wire.NewValue()
	w.Int32(v.Epoch)
	w.Int64(v.Hash)
	w.Tags(0)
	return w.B
}

// ParseShareGroup reads the value of a KeyShareGroup record.
func ParseShareGroup(b []byte) (GroupValue, error) {
	r := wire.ReadValue(b)
	v := GroupValue{Epoch: r.Int32(), Hash: r.Int64()}
	r.Tags(nil)
	return v, r.Err()
}

// EncodeShareProfile returns the value of a KeyShareProfile record.
func EncodeShareProfile(p *Profile) []byte {
	w := wire.NewValue()
	w.NullableText(p.Rack)
	w.Text(p.ClientID)
	w.Text(p.ClientHost)
	w.Texts(p.Spec.Topics)
	w.Tags(0)
	return w.B
}

// ParseShareProfile reads the value of a KeyShareProfile record.
func ParseShareProfile(b []byte) (*Profile, error) {
	r := wire.ReadValue(b)
	p := &Profile{Rack: r.Text(), ClientID: r.Text(), ClientHost: r.Text(), Spec: Subscription{Topics: readNames(r)}}
	r.Tags(nil)
	return p, r.Err()
}

// EncodeShareCurrent returns the value of a KeyShareCurrent record.
func EncodeShareCurrent(c *Current) []byte {
	w := wire.NewValue()
	w.Int32(c.Epoch)
	w.Int32(c.PreviousEpoch)
	w.Int8(int8(c.State))
	writeSet(w, c.Assigned.Set())
	w.Tags(0)
	return w.B
}

// ParseShareCurrent reads the value of a KeyShareCurrent record.
func ParseShareCurrent(b []byte) (*Current, error) {
	r := wire.ReadValue(b)
	c := &Current{Epoch: r.Int32(), PreviousEpoch: r.Int32(), State: membership.State(r.Int8())}
	c.Assigned = readGrants(r, c.Epoch)
	r.Tags(nil)
	return c, r.Err()
}
