package certs

import (
	"crypto/cipher"
	_ "unsafe" // for go:linkname
)

// rc2OfPKCS12 is the cipher of package pkcs12, which does not export it. What the package exports cannot tell which certificates are trusted in a
// store that also holds a key: DecodeChain leaves their marks out, and ToPEM and DecodeTrustStore refuse the store. If another version of it moves
// the function, the program does not link.
//
//go:linkname rc2OfPKCS12 software.sslmate.com/src/go-pkcs12/internal/rc2.New
func rc2OfPKCS12(key []byte, bits int) (cipher.Block, error)

func newRC2(key []byte) (cipher.Block, error) { return rc2OfPKCS12(key, 8*len(key)) }
