package console

import (
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/platform/text"
)

func parseForm(w http.ResponseWriter, r *http.Request, limit int64) error {
	_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(transferTimeout))
	r.Body = http.MaxBytesReader(w, r.Body, limit)
	if r.ParseForm() != nil { // its error may quote a password
		return client.Invalidf("the form is malformed or larger than %s", text.FormatBytes(limit))
	}
	return nil
}

// get returns a parameter without surrounding white space.
func (r *request) get(name string) string { return strings.TrimSpace(r.form.Get(name)) }

// number returns a parameter from low to high, or -1 if it is empty.
func (r *request) number(name string, low, high int64) (int64, error) {
	if r.get(name) == "" {
		return -1, nil
	}
	n, err := strconv.ParseInt(ungroup(r.get(name)), 10, 64)
	if err != nil || n < low || n > high {
		return 0, client.Invalidf("%s must be a whole number from %d to %d", name, low, high)
	}
	return n, nil
}

// partitionList returns the parameter "partitions", such as 0,2.
func (r *request) partitionList() (list []int32, _ error) {
	for item := range strings.FieldsSeq(strings.ReplaceAll(r.get("partitions"), ",", " ")) {
		p, err := strconv.ParseUint(item, 10, 31)
		if err != nil {
			return nil, client.Invalidf("invalid partition %q; expected numbers such as 0,2", item)
		}
		list = append(list, int32(p))
	}
	return list, nil
}

type pair struct{ name, value string }

// pairs returns a parameter with one name=value on each line.
func (r *request) pairs(parameter string) (list []pair, _ error) {
	for line := range strings.Lines(r.form.Get(parameter)) {
		name, value, ok := strings.Cut(strings.TrimRight(line, "\r\n"), "=")
		if name = strings.TrimSpace(name); ok {
			list = append(list, pair{name, value})
		} else if name != "" {
			return nil, client.Invalidf("invalid line %q in the %s; expected name=value", name, parameter)
		}
	}
	return list, nil
}
