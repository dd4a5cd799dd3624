package kerberos

import (
	"encoding/binary"
	"errors"
	"slices"

	"github.com/oiweiwei/gokrb5.fork/v9/gssapi"
	"github.com/oiweiwei/gokrb5.fork/v9/iana/keyusage"
	"github.com/oiweiwei/gokrb5.fork/v9/types"
)

// This file has the signed tokens that negotiate the security layer (RFC 4121, section 4.2.6.2).

// sender is the side that signs a token. The sides derive different keys, so a token cannot be reflected.
type sender struct {
	flags byte
	usage uint32
}

var (
	fromClient = sender{flags: 0, usage: keyusage.GSSAPI_INITIATOR_SEAL}
	fromBroker = sender{flags: 1, usage: keyusage.GSSAPI_ACCEPTOR_SEAL}
)

// wrapEncrypted is the flag of a token whose payload is encrypted.
const wrapEncrypted = 2

// A message about security layers starts with a bit mask of layers and a buffer size of three bytes.
const (
	layerNone   = 1
	onlyNoLayer = "\x01\x00\x00\x00"
)

var errSignature = errors.New("the security layer message is malformed or has a wrong signature")

func (s sender) wrap(key types.EncryptionKey, sequence uint32, payload []byte) ([]byte, error) {
	token := gssapi.WrapToken{Flags: s.flags, SndSeqNum: uint64(sequence), Payload: payload}
	if err := token.SetCheckSum(key, s.usage); err != nil {
		return nil, err
	}
	token.EC = uint16(len(token.CheckSum))
	return token.Marshal()
}

// unwrap verifies a message about security layers.
func (s sender) unwrap(key types.EncryptionKey, data []byte) (payload []byte, sequence uint32, _ error) {
	var token gssapi.WrapToken
	if token.Unmarshal(unrotate(data), s == fromBroker) != nil || len(token.Payload) < len(onlyNoLayer) {
		return nil, 0, errSignature
	}
	if token.Flags&wrapEncrypted != 0 {
		return nil, 0, errors.New("the security layer message is encrypted; RFC 4752 requires that it is only signed")
	}
	if valid, _ := token.Verify(key, s.usage); !valid { // the error would contain the correct signature
		return nil, 0, errSignature
	}
	return token.Payload, uint32(token.SndSeqNum), nil
}

// unrotate reverts the rotation of the bytes after the header, with which Windows moves the signature to the front.
// The library ignores it.
func unrotate(token []byte) []byte {
	const countOffset = 6
	if len(token) <= gssapi.HdrLen {
		return token
	}
	header, body := token[:gssapi.HdrLen], token[gssapi.HdrLen:]
	count := int(binary.BigEndian.Uint16(header[countOffset:])) % len(body)
	return slices.Concat(header, body[count:], body[:count])
}
