package properties

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/platform/text"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/security/certs"
)

// ReadText returns the text of a small file in UTF-8, however it was saved, without the ends of its last lines.
func ReadText(name string) (string, error) { return new(Properties).readText(name) }

func (p *Properties) readText(name string) (string, error) { return p.read(name, text.ReadSmall) }

func (p *Properties) readStore(name string) ([]byte, error) {
	if p.ReadFile != nil {
		return p.ReadFile(name)
	}
	return vfs.ReadNamed(vfs.OS{}, name, certs.MaxStore)
}

func (p *Properties) read(name string, as func(io.Reader) (string, error)) (string, error) {
	if p.ReadFile != nil {
		content, err := p.ReadFile(name)
		if err != nil {
			return "", err
		}
		return as(bytes.NewReader(content))
	}
	f, err := os.Open(name) // a command also accepts a pipe
	if err != nil {
		return "", err
	}
	defer f.Close()
	return as(f)
}

// reason is an error without the name of the file, which stands before it.
func reason(err error) string {
	var p *fs.PathError
	if errors.As(err, &p) {
		err = p.Err
	}
	return err.Error()
}

// ReadFile returns all properties of a file. from is the flag or variable that names the file.
func ReadFile(from, name string) ([]text.Property, error) { return new(Properties).lines(from, name) }

func (p *Properties) lines(from, name string) ([]text.Property, error) {
	content, err := p.read(name, text.ReadProperties)
	if err != nil {
		return nil, &config.Error{Name: from, Value: config.Redacted(name), Why: "cannot be read: " + reason(err), Hint: "use a Kafka client properties file"}
	}
	lines, err := text.Properties(content)
	if at := (*text.LineError)(nil); errors.As(err, &at) {
		return nil, &config.Error{Place: fmt.Sprintf("%s:%d", name, at.Line), Why: at.Err.Error()}
	}
	return lines, err
}

// File reads a file of properties as Java has them, which a flag or a variable names. Properties that have nothing to do with connections and logins are
// left out. Values may lie elsewhere, as in the settings of a node.
func (p *Properties) File(from, name string, environ []string) error {
	p.next(strings.HasPrefix(from, "-"))
	p.environ = environ
	lines, err := p.lines(from, name)
	if err != nil {
		return err
	}
	for _, l := range lines {
		place, key := fmt.Sprintf("%s:%d", name, l.Line), l.Name
		if of := find(key); of != nil {
			found, err := config.LookUp(l.Value, environ)
			if err != nil {
				return &config.Error{Place: place, Name: key, Why: err.Error()}
			}
			if err := p.set(of, value{text: found, given: key, place: place}); err != nil {
				return err
			}
			continue
		}
		if key == revocationList {
			return noRevocationLists(place, key)
		}
		if hint := meant(key); hint != "" && IsSecurity(key) && !elsewhere(key) {
			return &config.Error{Place: place, Name: key, Why: "unknown client property", Hint: hint}
		}
	}
	return nil
}

// Fingerprint changes whenever a value, a key store or a trust store changes. It leaves out tokens and the stores
// for an identity provider, which are read at each authentication.
func (p *Properties) Fingerprint() [sha256.Size]byte {
	h := sha256.New()
	for i := range known {
		v, set := p.values[&known[i]]
		if !set {
			continue
		}
		fmt.Fprintf(h, "%s=%q\n", known[i].name, v.text)
		if strings.HasSuffix(known[i].name, ".location") {
			content, _ := p.readStore(v.text) // Security reports an unreadable store
			fmt.Fprintf(h, "%x\n", sha256.Sum256(content))
		}
	}
	return [sha256.Size]byte(h.Sum(nil))
}
