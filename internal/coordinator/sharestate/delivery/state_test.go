package delivery

import (
	"errors"
	"slices"
	"testing"
)

func TestRecentEpochs(t *testing.T) {
	errDeposed := errors.New("deposed")
	for name, c := range map[string]struct {
		logStart int64
		failAt   int32
		want     []Epoch
		err      error
	}{
		"whole log":           {0, 9, []Epoch{{3, 20}, {1, 10}, {0, 0}}, nil},
		"epoch 0 was deleted": {10, 9, []Epoch{{3, 20}, {1, 10}}, nil},
		"leadership ends":     {0, 0, nil, errDeposed},
	} {
		ends := map[int32]Epoch{2: {1, 20}, 0: {0, 10}, -1: {-1, -1}, -2: {-1, -1}}
		got, err := RecentEpochs(3, c.logStart, func(epoch int32) (int32, int64, error) {
			if epoch == c.failAt {
				return -1, -1, errDeposed
			}
			return ends[epoch].Epoch, ends[epoch].Start, nil
		})
		if !slices.Equal(got, c.want) || !errors.Is(err, c.err) {
			t.Errorf("%s: got %v, %v; want %v, %v", name, got, err, c.want, c.err)
		}
	}
}
