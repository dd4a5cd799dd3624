package backup

import (
	"context"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestPacerSpreadsAnUpload(t *testing.T) {
	const period, steps = 4 * time.Second, 16
	for _, tt := range []struct {
		name     string
		size     int64
		reads    int           // of a step each
		work     time.Duration // per read
		canceled bool
		want     time.Duration // in fake time
	}{
		{name: "whole upload", size: 1 << 30, reads: passes * steps, want: period},
		{name: "half of it", size: 1 << 30, reads: passes * steps / 2, want: period / 2},
		{name: "retries do not wait", size: 1 << 30, reads: 3 * passes * steps, want: period},
		{name: "slow store", size: 1 << 30, reads: passes * steps, work: time.Second, want: passes * steps * time.Second},
		{name: "minimum rate", size: minPace, reads: passes * steps, want: time.Second},
		{name: "small upload", size: 1 << 10, reads: passes * steps},
		{name: "empty upload", reads: 1},
		{name: "canceled", size: 1 << 30, reads: passes * steps, canceled: true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				if tt.canceled {
					cancel()
				}
				began, p := time.Now(), newPacer(ctx, tt.size, period)
				for range tt.reads {
					time.Sleep(tt.work)
					p.advance(tt.size / steps)
				}
				if got := time.Since(began); got != tt.want {
					t.Errorf("the upload took %v, want %v", got, tt.want)
				}
			})
		})
	}
}

func TestPacedReaderCountsTheBytesRead(t *testing.T) {
	p, buf := newPacer(t.Context(), 5, 0), make([]byte, 8)
	n, err := pacedReader{strings.NewReader("batch"), p}.ReadAt(buf, 1)
	if string(buf[:n]) != "atch" || err != io.EOF || p.done.Load() != 4 {
		t.Errorf("read %q, %v, and counted %d bytes; want \"atch\", EOF and 4", buf[:n], err, p.done.Load())
	}
}
