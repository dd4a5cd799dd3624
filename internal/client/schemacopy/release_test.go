package schemacopy

import (
	"errors"
	"net/http"
	"testing"

	"github.com/chronik-stream/chronik/internal/client/subjects"
)

func TestRelease040GetsNoSchemaThatItWouldChange(t *testing.T) {
	old := fixedRegistry(t, map[string]any{
		"/subjects": []string{}, "/chronik/retired-ids": []int{},
		"POST /chronik/retired-ids": subjects.Error{Status: http.StatusMethodNotAllowed},
	})
	for _, c := range []struct {
		body      string
		fromTopic bool
		want      error
	}{
		{"", false, nil},
		{"", true, errOldDestination},
		{"map<string, N> m = 1; message N {}", false, errOldDestination},
	} {
		v := avroVersion("a", 1, `syntax = "proto3"; message M {`+c.body+"}")
		v.Type, v.Number = "PROTOBUF", 1
		from := newSnapshot()
		from.fromTopic = c.fromTopic
		from.put(subject{name: "a", versions: []subjects.Entry{{Version: v}}})
		_, err := prepare(t.Context(), from, func(int) bool { return false }, old)
		if !errors.Is(err, c.want) {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}
