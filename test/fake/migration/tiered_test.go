package migration

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/client/health"
	"github.com/chronik-stream/chronik/internal/testutil/wait"
)

func TestOnlyTheSameImportAdoptsAStore(t *testing.T) {
	run(t, combined, func(r *rig) {
		ctx, cancel := context.WithTimeout(r.T.Context(), 5*time.Minute)
		defer cancel()
		r.writeMetadata(1, r.log, r.Nodes...)
		for _, n := range r.Nodes {
			n.Properties["remote.storage.url"] = "file:///store"
		}
		backUpAndRun := func() (backups []func()) {
			for _, n := range r.Nodes {
				backups = append(backups, n.Backup())
			}
			r.start(1, 2, 3)
			wait.For(r.T, "the claim of the store", func() error {
				k := r.client()
				defer k.Close()
				_, err := health.AdoptStore(ctx, k, health.Adoption{})
				return err
			})
			r.Must(r.Stop())
			return backups
		}
		adoptFrom := func(backups []func()) error {
			for _, restore := range backups {
				restore()
			}
			r.start(1, 2, 3)
			defer func() { r.Must(r.Stop()) }()
			k := r.client()
			defer k.Close()
			_, err := health.AdoptStore(ctx, k, health.Adoption{})
			return err
		}
		kafka, imported := backUpAndRun(), backUpAndRun()
		r.Must(adoptFrom(imported))
		if err := adoptFrom(kafka); err == nil || !strings.Contains(err.Error(), "not this import") {
			r.T.Errorf("a second import adopts with error %v", err)
		}
	})
}
