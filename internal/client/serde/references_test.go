package serde

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chronik-stream/chronik/internal/client/subjects"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/schema"
)

func TestEachReferenceHasASeparateTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var v subjects.Version
		for i := range 400 {
			v.References = append(v.References, schema.Reference{Name: fmt.Sprint("T", i), Subject: fmt.Sprint("s", i), Version: 1})
		}
		for latency, succeeds := range map[time.Duration]bool{50 * time.Millisecond: true, time.Second: false, time.Hour: false} {
			request := func(ctx context.Context, _ string, _ int, _ bool) (subjects.Version, error) {
				return subjects.Version{}, clock.Sleep(ctx, latency)
			}
			if _, _, err := dependenciesWithin(t.Context(), v, request, lookupTimeout); (err == nil) != succeeds {
				t.Errorf("latency %v: got the error %v, want success: %t", latency, err, succeeds)
			}
		}
	})
}
