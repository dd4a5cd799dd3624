package controller

import (
	"reflect"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

func TestEveryCommandIsClassifiedAndDecided(t *testing.T) {
	const lastOfClients = 29 // the field numbers up to this one are for clients' requests
	_, unknown := Decide(metadata.Empty(), new(clusterv1.Command), Env{})
	if !strings.Contains(unknown.GetMessage(), "does not support") || TraitsOf(new(clusterv1.Command)).Forwarded {
		t.Errorf("a command of an unknown kind is accepted: %v", unknown)
	}
	kinds := new(clusterv1.Command).ProtoReflect().Descriptor().Oneofs().ByName("kind").Fields()
	for i := range kinds.Len() {
		field, cmd := kinds.Get(i), new(clusterv1.Command)
		cmd.ProtoReflect().Mutable(field)
		switch traits, ok := commands[reflect.TypeOf(cmd.GetKind())]; {
		case !ok:
			t.Errorf("%s has no row in commands", field.Name())
		case field.Number() <= lastOfClients && (!traits.Forwarded || traits.Class == ClassUrgent):
			t.Errorf("clients send %s, so it must be Forwarded and not urgent", field.Name())
		}
		if _, answer := Decide(metadata.Empty(), cmd, Env{}); answer.GetMessage() == unknown.GetMessage() {
			t.Errorf("%s has no case in decide", field.Name())
		}
	}
}
