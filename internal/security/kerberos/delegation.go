package kerberos

import (
	"encoding/binary"
	"errors"
	"slices"

	"github.com/oiweiwei/gokrb5.fork/v9/iana"
	"github.com/oiweiwei/gokrb5.fork/v9/iana/keyusage"
	"github.com/oiweiwei/gokrb5.fork/v9/messages"
	"github.com/oiweiwei/gokrb5.fork/v9/types"
)

// Delegated credentials follow the flags in the checksum field, after an option and their length of two bytes each.
const (
	delegationLengthOffset = flagsOffset + 4 + 2
	delegationOffset       = delegationLengthOffset + 2
)

var errDelegation = errors.New("the delegated credentials are malformed or cannot be decrypted; disable delegation in the client")

// checkDelegation verifies the credentials that a client has delegated (RFC 4121, section 4.1.1). Like Kafka, the node
// has no use for them, but rejects a client whose credentials it cannot read.
func checkDelegation(proof *types.Authenticator, sessionKey types.EncryptionKey) error {
	checksum := proof.Cksum.Checksum
	if len(checksum) < delegationOffset {
		return errDelegation
	}
	rest, length := checksum[delegationOffset:], int(binary.LittleEndian.Uint16(checksum[delegationLengthOffset:]))
	var delegation messages.KRBCred
	if length > len(rest) || decode(delegationLayout.before(delegation.Unmarshal), rest[:length]) != nil {
		return errDelegation
	}
	if delegation.PVNO != iana.PVNO || len(delegation.Tickets) == 0 || slices.ContainsFunc(delegation.Tickets, isInvalidTicket) {
		return errDelegation
	}
	if !hasCredentials(delegation.EncPart, sessionKey, proof.SubKey) {
		return errDelegation
	}
	return nil
}

// hasCredentials reports whether a message has credentials under one of the keys, or unencrypted (RFC 6448).
func hasCredentials(sealed types.EncryptedData, keys ...types.EncryptionKey) bool {
	parse := credentialsLayout.before(func(plaintext []byte) error {
		var content messages.EncKrbCredPart
		if content.Unmarshal(plaintext) != nil || len(content.TicketInfo) == 0 || slices.ContainsFunc(content.TicketInfo, isInvalidCredential) {
			return errUndecodable
		}
		return nil
	})
	if sealed.EType == 0 {
		return decode(parse, sealed.Cipher) == nil
	}
	return slices.ContainsFunc(keys, func(key types.EncryptionKey) bool {
		return key.KeyType == sealed.EType && decrypt(sealed, key, keyusage.KRB_CRED_ENCPART, parse) == nil
	})
}

func isInvalidTicket(t messages.Ticket) bool {
	return t.TktVNO != iana.PVNO || isInvalidName(t.SName, t.Realm)
}

func isInvalidCredential(c messages.KrbCredInfo) bool {
	return isInvalidName(c.PName, c.PRealm) || isInvalidName(c.SName, c.SRealm)
}

// isInvalidName accepts an empty realm, which means that the optional field is absent.
func isInvalidName(name types.PrincipalName, realm string) bool {
	return len(name.NameString) == 0 || slices.ContainsFunc(name.NameString, isAmbiguous) || realm != "" && isAmbiguous(realm)
}
