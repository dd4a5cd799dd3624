package kerberos

import (
	"errors"

	"github.com/oiweiwei/gokrb5.fork/v9/crypto"
	"github.com/oiweiwei/gokrb5.fork/v9/types"
)

var errUndecodable = errors.New("cannot be decoded")

// decode runs a parser of the library. It hides the parser's error, which may quote keys, and survives its panics on
// truncated input.
func decode(parse func([]byte) error, data []byte) (err error) {
	defer func() {
		if recover() != nil {
			err = errUndecodable
		}
	}()
	if parse(data) != nil {
		return errUndecodable
	}
	return nil
}

// decrypt verifies and decrypts a message, and passes it to a parser of the library.
func decrypt(message types.EncryptedData, key types.EncryptionKey, usage uint32, parse func([]byte) error) error {
	return decode(func(ciphertext []byte) error {
		plaintext, err := crypto.DecryptMessage(ciphertext, key, usage)
		if err != nil {
			return err
		}
		return parse(plaintext)
	}, message.Cipher)
}
