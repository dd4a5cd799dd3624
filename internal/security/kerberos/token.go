package kerberos

import (
	"bytes"
	"encoding/asn1"
	"encoding/binary"
	"errors"

	"github.com/oiweiwei/gokrb5.fork/v9/asn1tools"
	"github.com/oiweiwei/gokrb5.fork/v9/iana/chksumtype"
	"github.com/oiweiwei/gokrb5.fork/v9/types"
)

// This file has the tokens that establish a security context (RFC 4121, section 4.1).

// maxTokenSize leaves room for the largest tickets of Active Directory, which have 64 KiB.
const maxTokenSize = 128 << 10

// mechanismOID is 1.2.840.113554.1.2.2 in DER, the identifier of Kerberos 5.
const mechanismOID = "\x06\x09\x2a\x86\x48\x86\xf7\x12\x01\x02\x02"

// The kinds of context tokens.
const (
	requestToken = "\x01\x00" // has an AP-REQ
	replyToken   = "\x02\x00" // has an AP-REP
)

var errMalformed = errors.New("malformed GSSAPI token; the client must use Kerberos 5")

// frame returns the context token for a Kerberos message.
func frame(kind string, message []byte) []byte {
	const applicationTag = 0x60
	body := append([]byte(mechanismOID+kind), message...)
	return bytes.Join([][]byte{{applicationTag}, asn1tools.MarshalLengthBytes(len(body)), body}, nil)
}

// unframe returns the Kerberos message in a context token.
func unframe(kind string, token []byte) ([]byte, error) {
	var outer asn1.RawValue
	_, err := asn1.Unmarshal(token, &outer)
	message, found := bytes.CutPrefix(outer.Bytes, []byte(mechanismOID+kind))
	if err != nil || outer.Class != asn1.ClassApplication || outer.Tag != 0 || !outer.IsCompound || !found {
		return nil, errMalformed
	}
	return message, nil
}

// contextFlags are the services that a client requests.
type contextFlags uint32

const (
	flagDelegate  contextFlags = 1
	flagMutual    contextFlags = 2
	flagReplay    contextFlags = 4
	flagSequence  contextFlags = 8
	flagIntegrity contextFlags = 32
)

// An authenticator carries the flags in its checksum field, after the length and the hash of the channel bindings.
// Kafka uses no channel bindings.
const (
	bindingsSize = 16
	flagsOffset  = 4 + bindingsSize
)

func (f contextFlags) checksum() types.Checksum {
	field := make([]byte, flagsOffset)
	binary.LittleEndian.PutUint32(field, bindingsSize)
	return types.Checksum{CksumType: chksumtype.GSSAPI, Checksum: binary.LittleEndian.AppendUint32(field, uint32(f))}
}

func parseFlags(c types.Checksum) (contextFlags, error) {
	if c.CksumType != chksumtype.GSSAPI || len(c.Checksum) < flagsOffset+4 || binary.LittleEndian.Uint32(c.Checksum) != bindingsSize {
		return 0, errors.New("the authenticator has no GSSAPI checksum")
	}
	return contextFlags(binary.LittleEndian.Uint32(c.Checksum[flagsOffset:])), nil
}
