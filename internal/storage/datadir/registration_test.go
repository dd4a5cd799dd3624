package datadir

import (
	"os"
	"reflect"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

// registrationFile is a file as every version has to write and read it; docs/development/formats/data-directory.md shows it.
const registrationFile = "version=1\nbroker.epoch=42\nbegun=AQEAAAAAAAAAAAAAAAAAAA\ncrc32c=d4921301\n"

func TestRegistration(t *testing.T) {
	fsys := emptyDir(t)
	load := func() Registration {
		t.Helper()
		r, err := LoadRegistration(fsys, dataDir)
		if err != nil {
			t.Fatal(err)
		}
		return r
	}
	if r := load(); !reflect.DeepEqual(r, Registration{}) {
		t.Errorf("a directory that has noted nothing: %+v", r)
	}
	many := Registration{Epoch: 9, Stopped: 9}
	for i := range byte(maxBegun + 1) {
		many = many.Begin([16]byte{i})
	}
	if n := len(many.Begun); n != maxBegun || many.Begun[0] != ([16]byte{maxBegun}) {
		t.Errorf("%d processes are remembered, the last one first: %v", n, many.Begun[0])
	}
	first := Registration{Epoch: 8, Stopped: 8}.Begin([16]byte{1})
	for _, want := range []Registration{{Epoch: 7}, {Epoch: 7, Stopped: 7}, first, first.Begin([16]byte{2}), many, Registration{Epoch: 42}.Begin([16]byte{1, 1})} {
		if err := SaveRegistration(fsys, dataDir, want); err != nil {
			t.Fatal(err)
		}
		if r := load(); !reflect.DeepEqual(r, want) {
			t.Errorf("%+v came back as %+v", want, r)
		}
	}
	p, err := vfs.ReadFile(fsys, "data/registration")
	if err != nil {
		t.Fatal(err)
	}
	if string(p) != registrationFile {
		t.Errorf("the file is\n%s", p)
	}
	for i := range p {
		bad := append([]byte(nil), p...)
		bad[i] ^= 1
		if err := vfs.ReplaceFile(fsys, "data/registration", bad); err != nil {
			t.Fatal(err)
		}
		if r := load(); !reflect.DeepEqual(r, oldest) {
			t.Errorf("byte %d flipped: %+v", i, r)
		}
	}
}

func TestRegistrationIsDocumented(t *testing.T) {
	page, err := os.ReadFile("../../../docs/development/formats/data-directory.md")
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(string(page), "```\n"+registrationFile+"```\n") {
		t.Errorf("the page does not show\n%s", registrationFile)
	}
}
