package broker

import (
	"strings"

	decisions "github.com/chronik-stream/chronik/internal/controller"
)

// validTopicName reports whether the controller would accept the name for a new topic.
func validTopicName(name string) bool { return decisions.CheckTopicName(name) == nil }

// text makes a client's string valid UTF-8, which protobuf requires.
func text(s string) string { return strings.ToValidUTF8(s, "?") }
