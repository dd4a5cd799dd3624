package console

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/chronik-stream/chronik/internal/platform/text"
)

// confirmation is the error of a destructive action that waits for the user to type a name.
type confirmation struct {
	Name    string
	Warning string
	Button  string
	Notes   []string
	Changes []offsetChange
	// Plan returns with the typed name, so that the action applies what was previewed although records have arrived
	// since. It needs no protection: the cluster authorizes whatever it contains.
	Plan string
}

// offsetChange is a row of a preview.
type offsetChange struct {
	Topic     string
	Partition int32
	From      *int64
	To        int64
}

// Delta returns the signed distance for display.
func (c offsetChange) Delta() string {
	if c.From == nil {
		return "new"
	}
	return fmt.Sprintf("%+d", c.To-*c.From)
}

func (c *confirmation) Error() string { return "confirmation required" }

// typeable returns a name in a form that can be typed into one line.
func typeable(name string) string {
	return cmp.Or(strings.Join(strings.Fields(text.Printable(name)), " "), "confirm")
}

// confirm returns a confirmation unless the user has typed the name.
func (r *request) confirm(name, button, warning string) error {
	if r.get("confirm") == typeable(name) {
		return nil
	}
	return &confirmation{Name: typeable(name), Button: button, Warning: warning}
}

// confirmPlan returns the plan that the user has confirmed, or else a confirmation that preview fills in.
func confirmPlan[P any](r *request, name string, preview func(*confirmation) (P, error)) (plan P, err error) {
	c := &confirmation{Name: typeable(name)}
	if r.get("confirm") == c.Name && json.Unmarshal([]byte(r.get("plan")), &plan) == nil {
		return plan, nil
	}
	if plan, err = preview(c); err != nil {
		return plan, err
	}
	encoded, err := json.Marshal(plan)
	c.Plan = string(encoded)
	return plan, cmp.Or[error](err, c)
}
