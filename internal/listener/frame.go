package listener

import (
	"bytes"
	"encoding/binary"
	"fmt"
)

const (
	sizeBytes = 4 // of the size prefix of a frame
	minFrame  = 8 // the shortest request: key, version, correlation id
)

// next returns the next whole frame, nil if there is none in the buffer.
func (c *Client) next() ([]byte, error) {
	have := c.buf[c.readPos:c.writePos]
	if len(have) < sizeBytes {
		return nil, nil
	}
	size := int(int32(binary.BigEndian.Uint32(have)))
	if c.tokens > 0 {
		return c.nextToken(have, size)
	}
	if size < minFrame {
		return nil, c.garbage(have, fmt.Errorf("invalid request size of %d bytes", size))
	}
	if len(have) < sizeBytes+4 {
		return nil, nil
	}
	key, version := int16(binary.BigEndian.Uint16(have[4:])), int16(binary.BigEndian.Uint16(have[6:]))
	if limit := c.session.FrameLimit(key, version); size > limit {
		why := fmt.Errorf("a request of %d bytes with API key %d exceeds the limit of %d bytes (socket.request.max.bytes; "+
			"half of queued.max.request.bytes)", size, key, limit)
		if limit == 0 {
			why = fmt.Errorf("a request of %d bytes has unknown API key %d", size, key)
		}
		if c.served.Load() && limit > 0 {
			c.listener.warn("closing connection: request too large", "client", c.remote, "reason", why.Error())
			return nil, fmt.Errorf("listener: %w", why)
		}
		return nil, c.garbage(have, why)
	}
	if len(have) < sizeBytes+size {
		return nil, nil
	}
	c.frameIsWhole(size)
	if k := sizeClass(sizeBytes + size); k > c.sizeClass {
		c.sizeClass, c.smallReads = k, 0
	}
	return have[sizeBytes : sizeBytes+size : sizeBytes+size], nil
}

// nextToken is next where frames are SASL tokens.
func (c *Client) nextToken(have []byte, size int) ([]byte, error) {
	if size < 0 || size > c.tokens {
		return nil, c.garbage(have, fmt.Errorf("a SASL token of %d bytes exceeds the limit of %d bytes (sasl.server.max.receive.size)", size, c.tokens))
	}
	if len(have) < sizeBytes+size {
		return nil, nil
	}
	c.frameIsWhole(size)
	return have[sizeBytes : sizeBytes+size : sizeBytes+size], nil
}

// frameIsWhole consumes a complete frame, and clears its deadline: the response may take any time.
func (c *Client) frameIsWhole(size int) {
	c.readPos += sizeBytes + size
	c.frameServed = true
	if c.frameDue.Load() != 0 {
		c.frameDue.Store(0)
		c.frameMemory.Store(0)
	}
}

// garbage returns the error for bytes that are not a request, and logs what they look like.
func (c *Client) garbage(have []byte, why error) error {
	hint := ""
	switch {
	case c.tokens == 0 && isKerberosToken(have):
		hint = "a Kerberos token without SaslHandshake, as older sarama and franz-go send; upgrade the client"
	case !c.served.Load():
		hint = guess(have)
	}
	c.listener.metrics.garbage.Inc()
	c.listener.warn("closing connection: not the Kafka protocol", "client", c.remote, "reason", why.Error(), "looks_like", hint)
	return fmt.Errorf("listener: %w", why)
}

// guess describes the protocol that a connection's first bytes resemble.
func guess(have []byte) string {
	if isHTTP(have) {
		return "HTTP: this is the Kafka port, not the admin port"
	}
	if len(have) > 1 && have[0] == 0x16 && have[1] == 0x03 {
		return "TLS: this port is plaintext"
	}
	return "unknown"
}

func isHTTP(have []byte) bool {
	for _, verb := range []string{"GET ", "POST", "HEAD", "PUT ", "DELE", "OPTI", "PRI ", "CONN"} {
		if bytes.HasPrefix(have, []byte(verb)) {
			return true
		}
	}
	return false
}

// isKerberosToken reports whether a frame starts with the tag of a GSSAPI token, a length, and the OID of Kerberos.
func isKerberosToken(have []byte) bool {
	const tag, maxLength, oid = 0x60, 5, "\x06\x09\x2a\x86\x48\x86\xf7\x12\x01\x02\x02"
	start := have[sizeBytes:min(len(have), sizeBytes+1+maxLength+len(oid))]
	return bytes.HasPrefix(start, []byte{tag}) && bytes.Contains(start, []byte(oid))
}
