package kerberos

import (
	"fmt"
	"slices"
	"strings"

	"github.com/oiweiwei/gokrb5.fork/v9/iana/etypeID"
	"github.com/oiweiwei/gokrb5.fork/v9/types"
)

// enctype is a supported encryption type.
type enctype struct {
	id      int32
	keySize int
	names   []string // the standard name, and then the aliases of krb5.conf
}

// supported lists the encryption types in the order of preference.
var supported = []enctype{
	{etypeID.AES256_CTS_HMAC_SHA1_96, 32, []string{"aes256-cts-hmac-sha1-96", "aes256-cts", "aes256-sha1"}},
	{etypeID.AES128_CTS_HMAC_SHA1_96, 16, []string{"aes128-cts-hmac-sha1-96", "aes128-cts", "aes128-sha1"}},
	{etypeID.AES256_CTS_HMAC_SHA384_192, 32, []string{"aes256-cts-hmac-sha384-192", "aes256-sha2"}},
	{etypeID.AES128_CTS_HMAC_SHA256_128, 16, []string{"aes128-cts-hmac-sha256-128", "aes128-sha2"}},
}

// enctypeName returns the name of an encryption type, supported or not.
func enctypeName(id int32) string {
	if i := slices.IndexFunc(supported, func(e enctype) bool { return e.id == id }); i >= 0 {
		return supported[i].names[0]
	}
	switch id {
	case etypeID.DES_CBC_CRC:
		return "des-cbc-crc"
	case etypeID.DES_CBC_MD5:
		return "des-cbc-md5"
	case etypeID.DES3_CBC_SHA1_KD:
		return "des3-cbc-sha1"
	case etypeID.RC4_HMAC:
		return "rc4-hmac"
	case etypeID.CAMELLIA128_CTS_CMAC:
		return "camellia128-cts-cmac"
	case etypeID.CAMELLIA256_CTS_CMAC:
		return "camellia256-cts-cmac"
	}
	return fmt.Sprint("number ", id)
}

// hasKeySize reports whether a key is as long as its type requires. The library signs even with an empty key.
func hasKeySize(key types.EncryptionKey) bool {
	return slices.ContainsFunc(supported, func(e enctype) bool { return e.id == key.KeyType && e.keySize == len(key.KeyValue) })
}

// enctypes is a set of encryption types, in the order of preference.
type enctypes []int32

// permittedEnctypes returns the supported types that a value of permitted_enctypes allows in MIT Kerberos. A word
// with a leading minus sign removes types.
func permittedEnctypes(setting string) enctypes {
	words := strings.Fields(strings.ReplaceAll(strings.ToLower(setting), ",", " "))
	var permitted enctypes
	for _, e := range supported {
		allowed := len(words) == 0
		for _, word := range words {
			if name := strings.TrimLeft(word, "+-"); name == "aes" || name == "default" || slices.Contains(e.names, name) {
				allowed = word[0] != '-'
			}
		}
		if allowed {
			permitted = append(permitted, e.id)
		}
	}
	return permitted
}

// allEnctypes returns the types that a service's keys may have. Java does not apply permitted_enctypes to these keys,
// and the KDC selects one regardless of the client.
func allEnctypes() enctypes { return permittedEnctypes("") }

const enctypesAdvice = "list the types by name, such as aes256-cts-hmac-sha1-96, and separate them only with spaces"

// sessionEnctypes returns the permitted types that Java also finds in the value. Java applies it to session keys. It
// knows neither families nor signs, and in a value with a comma, it takes spaces for a part of the names.
func sessionEnctypes(setting string) enctypes {
	separator := " "
	if strings.Contains(setting, ",") {
		separator = ","
	}
	words, permitted := strings.Split(strings.ToLower(setting), separator), permittedEnctypes(setting)
	for _, e := range supported {
		if setting != "" && !slices.ContainsFunc(e.names, func(name string) bool { return slices.Contains(words, name) }) {
			permitted = slices.DeleteFunc(permitted, func(id int32) bool { return id == e.id })
		}
	}
	return permitted
}

// check returns an error unless the set has a type. what names the thing that has the type.
func (set enctypes) check(what string, id int32) error {
	switch {
	case slices.Contains(set, id):
		return nil
	case slices.ContainsFunc(supported, func(e enctype) bool { return e.id == id }):
		return fmt.Errorf("the %s has the encryption type %s, which permitted_enctypes in krb5.conf excludes; %s", what, enctypeName(id), enctypesAdvice)
	}
	return fmt.Errorf("the %s has the unsupported encryption type %s; enable AES for the principal in the KDC", what, enctypeName(id))
}
