package replication

import (
	"time"

	"github.com/chronik-stream/chronik/internal/listener"
	"github.com/chronik-stream/chronik/internal/platform/chans"
	"github.com/chronik-stream/chronik/internal/storage"
	replicav1 "github.com/chronik-stream/chronik/proto/replica/v1"
)

// copyBelow is the length below which cached records are copied into a message instead of being sent from their file.
const copyBelow = 16 << 10

// outgoing is the unsent part of a message: bytes, followed by records that were not copied into them.
type outgoing struct {
	bytes   []byte
	records []storage.Slice
}

func (m outgoing) release() {
	for _, r := range m.records {
		r.Release()
	}
}

// Send implements replica.Sender. It writes only what is in memory and fits into the socket, and leaves the rest to
// the writer.
func (s *stream) Send() {
	if s.busy.Load() {
		s.Wake()
		return
	}
	select {
	case s.writing <- struct{}{}:
		defer func() { <-s.writing }()
	default:
		s.Wake()
		return
	}
	s.mu.Lock()
	s.woken = true
	s.mu.Unlock()
	if s.rest != nil {
		return // the writer has been signaled
	}
	m, err := s.compose(false)
	if err == nil && len(m.records) == 0 && len(m.bytes) > 0 {
		var n int
		n, err = s.out.Write(m.bytes, false, false)
		m.bytes = m.bytes[n:]
	}
	switch {
	case err != nil:
		s.out.Abort()
	case len(m.bytes) > 0:
		s.rest = new(m)
		chans.Signal(s.wake)
	}
}

// endWrites keeps the writing lock for good, so that Send composes no message that would never be released.
func (s *stream) endWrites() {
	s.writing <- struct{}{}
	if s.rest != nil {
		s.rest.release()
	}
}

// encode encodes a message, and copies its leading records into it while they are small and in memory.
func (s *stream) encode(message *replicav1.Records, records []storage.Slice) (outgoing, error) {
	b, err := appendMessage(s.head[:0], message)
	m := outgoing{b, records}
	if err != nil {
		m.release()
		return outgoing{}, err
	}
	m.copyCached()
	s.head = kept(m.bytes)
	return m, nil
}

// copyCached moves the leading records to m.bytes while they are small and in memory, so that one call writes them.
func (m *outgoing) copyCached() {
	for len(m.records) > 0 && m.records[0].Len < copyBelow && len(m.bytes) <= keptMessage/2 {
		var cached bool
		if m.bytes, cached = m.records[0].AppendCached(m.bytes); !cached {
			return
		}
		m.records[0].Release()
		m.records = m.records[1:]
	}
}

// send writes m and releases its records. Those that cannot be copied go from their files to the socket.
func (s *stream) send(m outgoing) (err error) {
	for err == nil && (len(m.bytes) > 0 || len(m.records) > 0) {
		if len(m.bytes) > 0 {
			err = s.writeBytes(m.bytes, len(m.records) > 0)
		} else {
			err, m.records = s.sendFile(m.records[0]), m.records[1:]
		}
		m.bytes = s.head[:0]
		m.copyCached()
		s.head = kept(m.bytes)
	}
	m.release()
	return err
}

// writeBytes writes p. With more, the socket waits for the next write to fill its packet.
func (s *stream) writeBytes(p []byte, more bool) error {
	_ = s.conn.SetWriteDeadline(time.Now().Add(writeTimeout))
	_, err := s.out.Write(p, more, true)
	return err
}

// sendFile sends records from their file, and releases them.
func (s *stream) sendFile(r storage.Slice) (err error) {
	for sent := 0; sent < r.Len && err == nil; sent += sendPiece {
		_ = s.conn.SetWriteDeadline(time.Now().Add(writeTimeout))
		_, err = s.out.SendFile(listener.FileRange{File: r.File, Off: r.Off + int64(sent), N: min(sendPiece, r.Len-sent)}, true)
	}
	if err != nil && listener.Unreadable(err) {
		r.Sent(err) // marks the range as unreadable, so that the next message stops before it
	} else {
		r.Release()
	}
	return err
}
