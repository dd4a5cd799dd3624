package replication

import (
	"encoding/binary"
	"fmt"
	"io"

	"google.golang.org/protobuf/proto"
)

// maxMessage bounds a message without its records. It suffices for all partitions that a broker can have.
const maxMessage = 64 << 20

// appendMessage appends a length-prefixed message.
func appendMessage(b []byte, m proto.Message) ([]byte, error) {
	at := len(b)
	b, err := proto.MarshalOptions{}.MarshalAppend(append(b, 0, 0, 0, 0), m)
	if err == nil {
		binary.BigEndian.PutUint32(b[at:], uint32(len(b)-at-4))
	}
	return b, err
}

// keptMessage is the largest message buffer that is reused. Only the first message of a stream is large.
const keptMessage = 64 << 10

// kept returns b if it is small enough to reuse for the next message, and otherwise nil.
func kept(b []byte) []byte {
	if cap(b) > keptMessage {
		return nil
	}
	return b
}

// readMessage reads a message into m. It reuses buf if that is large enough.
func readMessage(r io.Reader, m proto.Message, buf []byte) ([]byte, error) {
	var size [4]byte
	if _, err := io.ReadFull(r, size[:]); err != nil {
		return buf, err
	}
	n := binary.BigEndian.Uint32(size[:])
	if n > maxMessage {
		return buf, fmt.Errorf("replication: a message of %d bytes exceeds the limit of %d", n, maxMessage)
	}
	if cap(buf) < int(n) {
		buf = make([]byte, n)
	}
	buf = buf[:n]
	if _, err := io.ReadFull(r, buf); err != nil {
		return buf, err
	}
	return kept(buf), proto.Unmarshal(buf, m)
}
