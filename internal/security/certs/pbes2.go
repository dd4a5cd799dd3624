package certs

import (
	"bytes"
	"crypto"
	"crypto/aes"
	"crypto/cipher"
	"crypto/des"
	"crypto/pbkdf2"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/sha512"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"fmt"
	"hash"
	"slices"
	"unicode/utf16"
)

// ErrPassword says that a password is missing, or is not that of the file.
var ErrPassword = errors.New("the password is missing or incorrect")

// maxRounds bounds the work that a file can ask for: openssl takes 2,048 rounds, and Java 10,000.
const maxRounds = 10_000_000

// These are the structures of PBES2 (RFC 8018).
type (
	pbes2Params struct{ KeyDerivation, Encryption pkix.AlgorithmIdentifier }

	pbkdf2Params struct {
		Salt      []byte
		Rounds    int
		KeyLength int                      `asn1:"optional"`
		PRF       pkix.AlgorithmIdentifier `asn1:"optional"`
	}

	encryptedKey struct {
		Algorithm pkix.AlgorithmIdentifier
		Data      []byte
	}
)

var (
	oidPBES2  = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 5, 13}
	oidPBKDF2 = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 5, 12}
)

// hashes are the hash functions of PBKDF2, by their OID; SHA-1 is the default.
var hashes = map[string]func() hash.Hash{
	"": sha1.New, "1.2.840.113549.2.7": sha1.New, "1.2.840.113549.2.8": sha256.New224, "1.2.840.113549.2.9": sha256.New,
	"1.2.840.113549.2.10": sha512.New384, "1.2.840.113549.2.11": sha512.New,
}

// blockCipher is a cipher with the length of its keys.
type blockCipher struct {
	keyLength int
	make      func(key []byte) (cipher.Block, error)
}

// ciphers are those of PBES2, by their OID.
var ciphers = map[string]blockCipher{
	"2.16.840.1.101.3.4.1.2": {16, aes.NewCipher}, "2.16.840.1.101.3.4.1.22": {24, aes.NewCipher}, "2.16.840.1.101.3.4.1.42": {32, aes.NewCipher},
	"1.2.840.113549.3.7": {24, des.NewTripleDESCipher},
}

// olderCiphers are those of PKCS12 itself (RFC 7292, appendix C), by their OID. Most versions of Java need 3DES for keys in PEM. Java 8, and openssl
// before 3.0, encrypt the certificates of a store with RC2.
var olderCiphers = map[string]blockCipher{
	"1.2.840.113549.1.12.1.3": {24, des.NewTripleDESCipher}, "1.2.840.113549.1.12.1.5": {16, newRC2}, "1.2.840.113549.1.12.1.6": {5, newRC2},
}

// decryptKey reads an encrypted private key in PKCS8.
func decryptKey(der []byte, password string) (crypto.PrivateKey, error) {
	var k encryptedKey
	if rest, err := asn1.Unmarshal(der, &k); err != nil || len(rest) > 0 {
		return nil, errors.New("not in PKCS8 format")
	}
	plain, err := decrypt(k.Algorithm, k.Data, password)
	if err != nil {
		return nil, err
	}
	key, err := x509.ParsePKCS8PrivateKey(plain)
	if err != nil && unsupportedKey("", err) == nil {
		return nil, ErrPassword // a wrong one may leave a valid padding
	}
	return key, err
}

// decrypt decrypts what was encrypted with PBES2, or with one of olderCiphers.
func decrypt(a pkix.AlgorithmIdentifier, data []byte, password string) ([]byte, error) {
	open := openPBES2
	if c, older := olderCiphers[a.Algorithm.String()]; older {
		open = c.openWithSHA1
	} else if !a.Algorithm.Equal(oidPBES2) {
		return nil, fmt.Errorf("unsupported encryption algorithm %v; use PBES2 with AES", a.Algorithm)
	}
	block, iv, err := open(a.Parameters.FullBytes, password)
	if err != nil {
		return nil, err
	}
	if len(data) == 0 || len(data)%block.BlockSize() != 0 {
		return nil, errors.New("the encrypted data is truncated")
	}
	plain := make([]byte, len(data))
	cipher.NewCBCDecrypter(block, iv).CryptBlocks(plain, data)
	return unpad(plain, block.BlockSize())
}

func openPBES2(params []byte, password string) (block cipher.Block, iv []byte, err error) {
	var p pbes2Params
	var d pbkdf2Params
	if _, err := asn1.Unmarshal(params, &p); err != nil {
		return nil, nil, err
	}
	if !p.KeyDerivation.Algorithm.Equal(oidPBKDF2) {
		return nil, nil, fmt.Errorf("unsupported key derivation function %v; use PBKDF2", p.KeyDerivation.Algorithm)
	}
	if _, err := asn1.Unmarshal(p.KeyDerivation.Parameters.FullBytes, &d); err != nil {
		return nil, nil, err
	}
	prf := ""
	if len(d.PRF.Algorithm) > 0 {
		prf = d.PRF.Algorithm.String()
	}
	newHash, c := hashes[prf], ciphers[p.Encryption.Algorithm.String()]
	if newHash == nil || c.make == nil {
		return nil, nil, fmt.Errorf("unsupported encryption algorithm %v with hash %v; use AES and SHA-256", p.Encryption.Algorithm, d.PRF.Algorithm)
	}
	if err := checkRounds(d.Rounds); err != nil {
		return nil, nil, err
	}
	key, err := pbkdf2.Key(newHash, password, d.Salt, d.Rounds, c.keyLength)
	if err != nil {
		return nil, nil, err
	}
	if block, err = c.make(key); err != nil {
		return nil, nil, err
	}
	if _, err := asn1.Unmarshal(p.Encryption.Parameters.FullBytes, &iv); err != nil || len(iv) != block.BlockSize() {
		return nil, nil, errors.New("invalid initialization vector")
	}
	return block, iv, nil
}

func checkRounds(n int) error {
	if n < 1 || n > maxRounds {
		return fmt.Errorf("invalid iteration count %d; the maximum is %d", n, maxRounds)
	}
	return nil
}

func (c blockCipher) openWithSHA1(params []byte, password string) (block cipher.Block, iv []byte, err error) {
	var p struct {
		Salt   []byte
		Rounds int
	}
	if _, err := asn1.Unmarshal(params, &p); err != nil {
		return nil, nil, err
	}
	if err := checkRounds(p.Rounds); err != nil {
		return nil, nil, err
	}
	var wide []byte // in UTF-16, with a zero at the end
	for _, u := range utf16.Encode([]rune(password + "\x00")) {
		wide = append(wide, byte(u>>8), byte(u))
	}
	if block, err = c.make(derivePKCS12(1, wide, p.Salt, p.Rounds, c.keyLength)); err != nil {
		return nil, nil, err
	}
	return block, derivePKCS12(2, wide, p.Salt, p.Rounds, block.BlockSize()), nil
}

// derivePKCS12 makes size bytes of a password with SHA-1, as RFC 7292 says in appendix B.2: those of a key with the purpose 1, of an initialization vector with 2.
func derivePKCS12(purpose byte, password, salt []byte, rounds, size int) (made []byte) {
	const chunk = 64
	fill := func(b []byte) []byte { // repeats b up to whole chunks
		n := (len(b) + chunk - 1) / chunk * chunk
		return bytes.Repeat(b, n/max(len(b), 1)+1)[:n]
	}
	from := append(fill(salt), fill(password)...)
	for {
		sum := sha1.Sum(append(bytes.Repeat([]byte{purpose}, chunk), from...))
		for range rounds - 1 {
			sum = sha1.Sum(sum[:])
		}
		if made = append(made, sum[:]...); len(made) >= size {
			return made[:size]
		}
		add := fill(sum[:])
		for c := range slices.Chunk(from, chunk) { // c += add + 1, without what goes beyond it
			carry := 1
			for i := chunk - 1; i >= 0; i-- {
				carry += int(c[i]) + int(add[i])
				c[i] = byte(carry)
				carry >>= 8
			}
		}
	}
}

func unpad(plain []byte, size int) ([]byte, error) {
	n := int(plain[len(plain)-1])
	if n == 0 || n > size {
		return nil, ErrPassword
	}
	for _, b := range plain[len(plain)-n:] {
		if int(b) != n {
			return nil, ErrPassword
		}
	}
	return plain[:len(plain)-n], nil
}
