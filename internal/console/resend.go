package console

import (
	"bytes"
	"cmp"
	"fmt"
	"strconv"

	"github.com/chronik-stream/chronik/internal/client/messages"
	"github.com/chronik-stream/chronik/internal/client/replay"
	"github.com/chronik-stream/chronik/internal/client/serde"
)

const maxEditedBytes = 1 << 20

// draft is a key or a value in the form that edits a record.
type draft struct{ Text, Encoding string }

// newDraft returns nil if data is too large to edit. It selects an encoding that a browser returns unchanged.
func newDraft(data []byte) *draft {
	switch format := serde.Detect(data); {
	case len(data) > maxEditedBytes:
		return nil
	case format == serde.Null:
		return &draft{"", "null"}
	case format == serde.Binary || bytes.ContainsRune(data, '\r'):
		return &draft{fmt.Sprintf("% x", data), "hex"}
	default:
		return &draft{string(data), string(format)}
	}
}

func (r *request) resend() (outcome, error) {
	found, err := r.fetchRecord()
	if err != nil {
		return outcome{}, err
	}
	edit, errEdit := r.edit()
	route, errRoute := replay.NewRoute(r.ctx, r.kafka, r.topic, r.get("to"), r.get("partitioning"))
	if err := cmp.Or(errEdit, errRoute); err != nil {
		return outcome{}, err
	}
	record, err := route.Copy(found.Record, edit)
	if err == nil && found.Outcome != messages.Committed {
		err = r.confirm(route.To, "Resend", fmt.Sprintf("This record's transaction is %s. Every consumer will see the copy as committed.", found.Outcome))
	}
	if err != nil {
		return outcome{}, err
	}
	return r.send(record)
}

// edit returns the changes in the form. It names headers by their index, because a name can repeat and have any bytes.
func (r *request) edit() (edit replay.Edit, _ error) {
	key, errKey := r.editedPayload("key")
	value, errValue := r.editedPayload("value")
	headers, errHeaders := r.headers()
	edit = replay.Edit{Key: key, Value: value, SetHeaders: headers}
	for _, index := range r.form["remove"] {
		if i, err := strconv.Atoi(index); err == nil {
			edit.RemoveIndexes = append(edit.RemoveIndexes, i)
		}
	}
	return edit, cmp.Or(errKey, errValue, errHeaders)
}

// editedPayload returns nil if the form lacks the field.
func (r *request) editedPayload(name string) (*[]byte, error) {
	if !r.form.Has(name) {
		return nil, nil
	}
	data, err := r.payload(name)
	return &data, err
}
