package console

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/chronik-stream/chronik/internal/client"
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
	var previewed struct {
		Plan   P
		Topics client.TopicIDs
	}
	if r.get("confirm") == c.Name && json.Unmarshal([]byte(r.get("plan")), &previewed) == nil && previewed.Topics != nil {
		return previewed.Plan, previewed.Topics.Check(r.ctx, r.kafka)
	}
	if previewed.Plan, err = preview(c); err != nil {
		return plan, err
	}
	var topics []string
	for _, change := range c.Changes {
		topics = append(topics, change.Topic)
	}
	if previewed.Topics, err = client.LookUpTopicIDs(r.ctx, r.kafka, topics); err != nil {
		return plan, err
	}
	encoded, err := json.Marshal(previewed)
	c.Plan = string(encoded)
	return plan, cmp.Or[error](err, c)
}
