package kerberos

import (
	"golang.org/x/crypto/cryptobyte"
	"golang.org/x/crypto/cryptobyte/asn1"
)

// This file has the layouts of the messages that a client sends (RFC 4120, section 5). The library skips unknown
// fields, and optional fields of a wrong type, whereas Kafka rejects such messages.

// layout consumes a DER value, and reports whether it has the expected structure.
type layout func(*cryptobyte.String) bool

var (
	derInteger = primitive(asn1.INTEGER)
	derBytes   = primitive(asn1.OCTET_STRING)
	derFlags   = limited(asn1.BIT_STRING, 1+32/8) // the number of unused bits, and 32 flags
	derTime    = limited(asn1.GeneralizedTime, len("20060102150405Z"))

	typedLayout         = sequence(field(0, derInteger), field(1, derBytes)) // a key, a checksum, an address or authorization data
	nameLayout          = sequence(field(0, derInteger), field(1, listOf(derText)))
	sealedLayout        = sequence(field(0, derInteger), optional(1, derInteger), field(2, derBytes))
	ticketLayout        = message(1, field(0, derInteger), field(1, derText), field(2, nameLayout), field(3, sealedLayout))
	ticketContentLayout = message(3,
		field(0, derFlags), field(1, typedLayout), field(2, derText), field(3, nameLayout), field(4, typedLayout),
		field(5, derTime), optional(6, derTime), field(7, derTime), optional(8, derTime),
		optional(9, listOf(typedLayout)), optional(10, listOf(typedLayout)))

	requestLayout = message(14,
		field(0, derInteger), field(1, derInteger), field(2, derFlags), field(3, ticketLayout), field(4, sealedLayout))
	authenticatorLayout = message(2,
		field(0, derInteger), field(1, derText), field(2, nameLayout), optional(3, typedLayout), field(4, derInteger),
		field(5, derTime), optional(6, typedLayout), optional(7, derInteger), optional(8, listOf(typedLayout)))

	delegationLayout = alone(message(22,
		field(0, derInteger), field(1, derInteger), field(2, listOf(ticketLayout)), field(3, sealedLayout)))
	// Java requires both names and the end time, which are optional in the standard.
	credentialLayout = sequence(
		field(0, typedLayout), optional(1, derText), field(2, nameLayout), optional(3, derFlags), optional(4, derTime),
		optional(5, derTime), field(6, derTime), optional(7, derTime), optional(8, derText), field(9, nameLayout),
		optional(10, listOf(typedLayout)))
	// Java fails on the recipient's address, the optional field 5.
	credentialsLayout = message(29,
		field(0, listOf(credentialLayout)), optional(1, derInteger), optional(2, derTime), optional(3, derInteger),
		optional(4, typedLayout))
)

// before returns a parser that checks the layout first.
func (l layout) before(parse func([]byte) error) func([]byte) error {
	return func(data []byte) error {
		if rest := cryptobyte.String(data); !l(&rest) {
			return errUndecodable
		}
		return parse(data)
	}
}

// alone matches a value that nothing follows.
func alone(value layout) layout {
	return func(s *cryptobyte.String) bool { return value(s) && s.Empty() }
}

// derText matches a realm or a part of a name, which cannot be empty.
func derText(s *cryptobyte.String) bool {
	var text cryptobyte.String
	return s.ReadASN1(&text, asn1.GeneralString) && !text.Empty()
}

func primitive(tag asn1.Tag) layout {
	return func(s *cryptobyte.String) bool { return s.SkipASN1(tag) }
}

// limited matches a primitive value of at most size bytes.
func limited(tag asn1.Tag, size int) layout {
	return func(s *cryptobyte.String) bool {
		var content cryptobyte.String
		return s.ReadASN1(&content, tag) && len(content) <= size
	}
}

// constructed matches a value that consists of exactly these parts.
func constructed(tag asn1.Tag, parts ...layout) layout {
	return func(s *cryptobyte.String) bool {
		var content cryptobyte.String
		ok := s.ReadASN1(&content, tag)
		for _, part := range parts {
			ok = ok && part(&content)
		}
		return ok && content.Empty()
	}
}

func sequence(fields ...layout) layout { return constructed(asn1.SEQUENCE, fields...) }

func message(number asn1.Tag, fields ...layout) layout {
	const application = 0x40
	return constructed(number.Constructed()|application, sequence(fields...))
}

func field(number asn1.Tag, value layout) layout {
	return constructed(number.Constructed().ContextSpecific(), value)
}

func optional(number asn1.Tag, value layout) layout {
	present := field(number, value)
	return func(s *cryptobyte.String) bool {
		return !s.PeekASN1Tag(number.Constructed().ContextSpecific()) || present(s)
	}
}

func listOf(item layout) layout {
	return sequence(func(s *cryptobyte.String) bool {
		ok := true
		for ok && !s.Empty() {
			ok = item(s)
		}
		return ok
	})
}
