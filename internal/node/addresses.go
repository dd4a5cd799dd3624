package node

import (
	"errors"
	"log/slog"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/metadata"
)

// sharedAddresses returns an error that names the addresses which two brokers advertise; nil if there are none.
func sharedAddresses(img *metadata.Image) error {
	if problems := img.SharedAddresses(); len(problems) > 0 {
		return errors.New(strings.Join(problems, "; "))
	}
	return nil
}

// addressWatch logs each address that two brokers advertise, once when that begins.
type addressWatch struct {
	log      *slog.Logger
	brokers  []*metadata.Broker
	problems []string
}

// OnImage implements metadata.Subscriber.
func (w *addressWatch) OnImage(img *metadata.Image, _ *metadata.Delta) {
	if slices.Equal(w.brokers, img.Brokers()) {
		return
	}
	problems := img.SharedAddresses()
	for _, p := range problems {
		if !slices.Contains(w.problems, p) {
			w.log.Error("duplicate advertised address", "problem", p)
		}
	}
	w.brokers, w.problems = img.Brokers(), problems
}
