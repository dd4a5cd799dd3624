package command

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/properties"
)

func TestTheAdviceGrantsThePermissionThatTheBrokerNames(t *testing.T) {
	for message, want := range map[string]string{
		"User:bea needs READ permission on the topic":             "read",
		"User:bea needs CREATE permission on the topic":           "create",
		"User:bea needs DESCRIBE_CONFIGS permission on the topic": "describe-configs",
		"Authorization failed.":                                   "describe",
	} {
		c := &Client{security: &properties.Security{}}
		got := c.KafkaErrorText(client.WithMessage(kerr.TopicAuthorizationFailed, message), "")
		if !strings.Contains(got, "--operation "+want+" --topic") {
			t.Errorf("got %q, want the operation %s", got, want)
		}
	}
}
