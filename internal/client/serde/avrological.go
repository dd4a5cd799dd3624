package serde

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"math/big"
	"strconv"
	"strings"
	"time"

	"github.com/chronik-stream/chronik/internal/schema/avro"
	"github.com/chronik-stream/chronik/internal/schema/input"
)

// violation reports a value that breaks only the rules of its logical type. Other producers write such values, and the decoder
// prints them.
type violation struct{ error }

func isViolation(err error) bool {
	_, ok := errors.AsType[violation](err)
	return ok
}

// parseAvroTime is the inverse of avroTime. A timestamp may have any offset from UTC.
func parseAvroTime(logical, text string) (int64, error) {
	const day = 24 * 60 * 60
	kind, unit, _ := strings.Cut(strings.TrimPrefix(logical, "local-"), "-")
	layout := map[string]string{"date": time.DateOnly, "time": time.TimeOnly, "timestamp": time.RFC3339}[kind]
	if strings.HasPrefix(logical, "local-") {
		layout = "2006-01-02T15:04:05"
	}
	at, err := time.Parse(layout, text)
	switch {
	case err != nil:
		return 0, fmt.Errorf("expected a number, or a %s such as %s", logical, time.Date(2026, 1, 31, 15, 4, 5, 0, time.UTC).Format(layout))
	case kind == "date":
		return at.Unix() / day, nil
	case kind == "time":
		at = at.AddDate(1970, 0, 0)
	}
	n := map[string]int64{"millis": at.UnixMilli(), "micros": at.UnixMicro(), "nanos": at.UnixNano()}[unit]
	if stored, _ := avroTime(logical, n); !stored.Equal(at) {
		return 0, fmt.Errorf("the time exceeds the precision or the range of %s", logical)
	}
	return n, nil
}

// avroBytes returns the content of a bytes or fixed value.
func avroBytes(of *avro.Type, logical string, v *input.Value) (data []byte, _ error) {
	switch kind := v.Kind(); {
	case logical == "decimal" && kind == input.Number:
		return decimalBytes(of, v.Literal())
	case logical == "big-decimal" && kind == input.Number:
		unscaled, scale, err := parseDecimal(v.Literal())
		var e avroEncoder
		e.counted(twosComplement(unscaled))
		e.long(int64(scale))
		return e.out, err
	case logical == "uuid" && isUUIDText(v.Text()):
		return hex.DecodeString(strings.ReplaceAll(v.Text(), "-", ""))
	case logical == "duration" && kind == input.Object:
		for _, part := range []string{"months", "days", "milliseconds"} {
			n, err := strconv.ParseUint(v.Get(part).Literal(), 10, 32)
			if err != nil || len(v.Members()) != 3 {
				return nil, errors.New("a duration consists of the whole numbers months, days and milliseconds")
			}
			data = binary.LittleEndian.AppendUint32(data, uint32(n))
		}
		return data, nil
	case strings.HasSuffix(logical, "decimal") && kind == input.String: // "1.5" would otherwise become three bytes
		return nil, errors.New("expected a decimal as a number without quotes")
	case logical != "" || kind != input.String:
		return nil, expected(of)
	}
	for _, r := range v.Text() {
		if r > 0xff {
			return nil, errors.New(`bytes are written as the characters \u0000 to \u00ff`)
		}
		data = append(data, byte(r))
	}
	return data, nil
}

// parseDecimal splits a JSON number into its digits and its number of decimal places.
func parseDecimal(literal string) (unscaled *big.Int, scale int, _ error) {
	mantissa, exponent, hasExponent := strings.Cut(strings.ToLower(literal), "e")
	whole, fraction, _ := strings.Cut(mantissa, ".")
	shift, err := strconv.Atoi(exponent)
	if hasExponent && err != nil || len(mantissa) > maxDecimalSize || shift > maxDecimalSize || shift < -maxDecimalSize {
		return new(big.Int), 0, fmt.Errorf("a decimal is limited to %d digits", maxDecimalSize)
	}
	unscaled, _ = new(big.Int).SetString(whole+fraction, 10)
	return unscaled, len(fraction) - shift, nil
}

func decimalBytes(of *avro.Type, literal string) ([]byte, error) {
	unscaled, scale, err := parseDecimal(literal)
	if err != nil {
		return nil, err
	}
	if of.Scale > maxDecimalSize || of.Size > maxDecimalSize {
		return nil, fmt.Errorf("a decimal is limited to %d digits", maxDecimalSize)
	}
	power := new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(max(of.Scale-scale, scale-of.Scale))), nil)
	if scale <= of.Scale {
		unscaled.Mul(unscaled, power)
	} else if _, rest := unscaled.QuoRem(unscaled, power, new(big.Int)); rest.Sign() != 0 {
		return nil, fmt.Errorf("the number has more than %d decimal places", of.Scale)
	}
	if len(new(big.Int).Abs(unscaled).String()) > of.Digits {
		return nil, violation{fmt.Errorf("the number exceeds the precision of %d digits", of.Digits)}
	}
	data := twosComplement(unscaled)
	sign := byte(int8(data[0]) >> 7)
	return append(bytes.Repeat([]byte{sign}, max(0, of.Size-len(data))), data...), nil
}

// twosComplement returns the shortest big-endian form of a number, as Java's BigInteger does.
func twosComplement(n *big.Int) []byte {
	magnitude := n
	if n.Sign() < 0 {
		magnitude = new(big.Int).Not(n)
	}
	data := magnitude.FillBytes(make([]byte, magnitude.BitLen()/8+1))
	for i := 0; n.Sign() < 0 && i < len(data); i++ {
		data[i] = ^data[i]
	}
	return data
}
