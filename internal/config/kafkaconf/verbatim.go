package kafkaconf

import (
	"path/filepath"
	"regexp"
	"strings"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

const (
	byteOrderMark = "\ufeff"
	maxFileSize   = 1 << 20
)

// verbatim returns a file with the characters that config.ReadValue drops. It is empty if the file cannot be read,
// which config.ReadValue reports.
func (s *Set) verbatim(path string) string {
	content, _ := vfs.ReadNamed(s.host.FS, path, maxFileSize)
	return string(content)
}

// trimsReference reports whether the node drops characters that Kafka keeps from a file that a value refers to.
func (s *Set) trimsReference(property, written string) bool {
	separator := ","
	switch property {
	case superUsers:
		separator = ";"
	case "ssl.truststore.certificates": // white space between certificates has no meaning
		return false
	}
	for _, at := range objectReference.FindAllStringSubmatchIndex(written, -1) {
		content, isPadded := s.referredFile(written[at[2]:at[3]], written[at[4]:at[5]], written[at[6]:at[7]])
		rest := strings.TrimSpace(written[at[1]:])
		endsItem := rest == "" || strings.HasPrefix(rest, separator) // Kafka trims each item
		if strings.HasPrefix(content, byteOrderMark) || isPadded && !endsItem {
			return true
		}
	}
	return false
}

// referredFile returns the file of ${provider:path:key}, and whether the value in it ends with white space that the node drops.
func (s *Set) referredFile(provider, path, key string) (content string, isPadded bool) {
	m, isMount := s.mounts[provider]
	switch {
	case isMount || s.providers[provider] == "directory":
		content = s.verbatim(filepath.Join(m.dir, path, key))
		return content, strings.TrimRight(content, "\r\n") != content
	case s.providers[provider] == "file":
		content = s.verbatim(path)
		padded, err := regexp.Compile(`(?m)^[ \t]*` + regexp.QuoteMeta(key) + `[=: \t](.*\\\r?\n)*.*[ \t]\r?$`)
		return content, err == nil && padded.MatchString(content)
	}
	return "", false
}
