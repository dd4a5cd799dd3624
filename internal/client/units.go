package client

import (
	"math/big"
	"regexp"
	"strconv"
	"strings"
	"time"
)

var (
	// withUnit matches a value that starts as a number and ends with letters.
	withUnit = regexp.MustCompile(`^([0-9.]+) ?([0-9A-Za-z.]*[A-Za-z])$`)
	// sizeProperty matches the names of properties and quotas that count bytes.
	sizeProperty = regexp.MustCompile(`\.bytes(\.|$)|_byte_rate$|\.throttled\.rate$|\.buffer\.size$|^memory\.limit$`)

	timeUnits = map[string]time.Duration{"ms": time.Millisecond, "seconds": time.Second, "minutes": time.Minute, "hours": time.Hour}
	// sizeUnits lacks K, M and G, which are decimal in Kubernetes and binary in Java.
	sizeUnits = map[string]int64{
		"b": 1, "kb": 1e3, "mb": 1e6, "gb": 1e9, "tb": 1e12,
		"kib": 1 << 10, "mib": 1 << 20, "gib": 1 << 30, "tib": 1 << 40, "ki": 1 << 10, "mi": 1 << 20, "gi": 1 << 30, "ti": 1 << 40,
	}
)

// WithoutUnit converts a duration such as 7d or a size such as 1GiB to the number that a property expects. The
// property's name gives its unit. Other values are returned unchanged.
func WithoutUnit(name, value string) (string, error) {
	parts := withUnit.FindStringSubmatch(value)
	if parts == nil {
		return value, nil
	}
	suffix := name[strings.LastIndexByte(name, '.')+1:]
	if unit, ok := timeUnits[suffix]; ok {
		d, err := ParseSpan(parts[1] + parts[2])
		switch {
		case err != nil:
			return "", Invalidf("%s=%s: expected a number, or a duration with the units ms, s, m, h, d or w", name, value)
		case d%unit != 0:
			return "", Invalidf("%s=%s: must be a whole number of %s", name, value, suffix)
		}
		return strconv.FormatInt(int64(d/unit), 10), nil
	}
	if !sizeProperty.MatchString(name) {
		return value, nil
	}
	unit, known := sizeUnits[strings.ToLower(parts[2])]
	size, valid := new(big.Rat).SetString(parts[1])
	if !known || !valid {
		return "", Invalidf("%s=%s: expected a number, or a size with the units KiB, MiB, GiB, TiB, kB, MB, GB or TB", name, value)
	}
	if size.Mul(size, big.NewRat(unit, 1)); !size.IsInt() {
		return "", Invalidf("%s=%s: must be a whole number of bytes", name, value)
	}
	return size.Num().String(), nil
}
