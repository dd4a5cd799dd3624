package migration

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/backup/lineage"
	"github.com/chronik-stream/chronik/internal/backup/point"
	"github.com/chronik-stream/chronik/internal/client/backups"
	"github.com/chronik-stream/chronik/internal/client/health"
	"github.com/chronik-stream/chronik/internal/client/restores"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/testutil/wait"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

func TestOnlyTheSameImportResumesTieredTopics(t *testing.T) {
	run(t, combined, func(r *rig) {
		ctx, cancel := context.WithTimeout(r.T.Context(), 5*time.Minute)
		defer cancel()
		r.writeMetadata(1, r.log, r.Nodes...)
		for _, n := range r.Nodes {
			n.Properties["remote.storage.url"] = "file:///store"
		}
		backUpAndRun := func() (reverts []func()) {
			for _, n := range r.Nodes {
				reverts = append(reverts, n.Backup())
			}
			r.start(1, 2, 3)
			wait.For(r.T, "the claim of the store", func() error {
				k := r.client()
				defer k.Close()
				_, err := health.AdoptStore(ctx, k, health.Adoption{})
				return err
			})
			r.Must(r.Stop())
			return reverts
		}
		adoptFrom := func(reverts []func()) error {
			for _, restore := range reverts {
				restore()
			}
			r.start(1, 2, 3)
			defer func() { r.Must(r.Stop()) }()
			k := r.client()
			defer k.Close()
			_, err := kadm.NewClient(k).CreateTopic(ctx, 1, 3, map[string]*string{"remote.storage.enable": new("true")}, "tiered")
			r.Must(err)
			time.Sleep(time.Second) // all brokers learn of the topic
			_, err = health.AdoptStore(ctx, k, health.Adoption{})
			return err
		}
		kafka, imported := backUpAndRun(), backUpAndRun()
		r.Must(adoptFrom(imported))
		if err := adoptFrom(kafka); !errors.Is(err, kerr.InvalidRequest) || !strings.Contains(err.Error(), `topic "tiered" is tiered`) {
			r.T.Errorf("a second import adopts with error %v", err)
		}
	})
}

func TestAnImportDisputesTheAdoptionOfItsStore(t *testing.T) {
	run(t, combined, func(r *rig) {
		ctx, cancel := context.WithTimeout(r.T.Context(), time.Hour)
		defer cancel()
		r.writeMetadata(1, r.log, r.Nodes...)
		for _, n := range r.Nodes {
			n.Properties["remote.storage.url"] = "file:///store"
		}
		// switchTo returns the function that restores the present directories.
		switchTo := func(restore func()) func() {
			var reverts []func()
			for _, n := range r.Nodes {
				reverts = append(reverts, n.Backup())
			}
			restore()
			return func() {
				for _, revert := range reverts {
					revert()
				}
			}
		}
		adopt := func() {
			wait.For(r.T, "the adoption of the store", func() error {
				k := r.client()
				defer k.Close()
				_, err := health.AdoptStore(ctx, k, health.Adoption{})
				return err
			})
			r.Must(r.Stop())
		}
		kafka := switchTo(func() {})
		r.start(1, 2, 3)
		adopt()
		production := switchTo(kafka)
		r.start(1, 2, 3)
		adopt()
		rehearsal := switchTo(production)
		r.start(1, 2, 3)
		r.awaitStatus("another copy of this cluster owns it", atLeastOnce)
		r.Must(r.Stop())
		rehearsal()
		r.start(1, 2, 3)
		r.awaitStatus("has disputed it", atLeastOnce)
	})
}

func TestASecondImportContinuesTheRestorePoints(t *testing.T) {
	run(t, combined, func(r *rig) {
		ctx, cancel := context.WithTimeout(r.T.Context(), time.Hour)
		defer cancel()
		r.writeMetadata(1, slices.Concat(r.log, topic("orders", inSync(1, 2, 3))), r.Nodes...)
		r.writeLog("orders", 0, "ab", 1, 2, 3)
		var reverts []func()
		for _, n := range r.Nodes {
			n.Properties["remote.storage.url"] = "file:///store"
			n.Properties["remote.storage.sweep.interval.ms"] = "1000"
			n.Properties["remote.log.manager.task.interval.ms"] = "1000"
			reverts = append(reverts, n.Backup())
		}
		write := func(k *kgo.Client, value string) int64 {
			r.Must(k.ProduceSync(ctx, &kgo.Record{Topic: "orders", Value: []byte(value)}).FirstErr())
			created, err := backups.Create(ctx, k, func(*adminv1.BackupStatusResponse) {})
			r.Must(err)
			return created.ID
		}
		r.start(1, 2, 3)
		k := r.client()
		older, last := write(k, "c"), write(k, "d")
		k.Close()
		r.Must(r.Stop())

		for _, revert := range reverts {
			revert()
		}
		r.start(1, 2, 3)
		r.awaitStatus("cluster adopt-store", atLeastOnce)
		k = r.client()
		defer k.Close()
		_, err := health.AdoptStore(ctx, k, health.Adoption{})
		r.Must(err)
		r.awaitStatus("cannot use the object store", 0) // all brokers have confirmed the adoption
		newest := write(k, "x")
		adopted := r.Image().StoreOwner().Sequence
		wait.For(r.T, "several sweeps, each of which renews the owner", func() error {
			if owner := r.Image().StoreOwner(); owner.Sequence < adopted+4 {
				return fmt.Errorf("%+v", owner)
			}
			return nil
		})
		listing, err := backups.List(ctx, k, "", 0)
		r.Must(err)
		kept := map[int64]bool{}
		for _, p := range listing.Points {
			kept[p.ID] = p.Kept
		}
		if want := map[int64]bool{older: false, last: true, newest: false}; len(kept) != 3 || !maps.Equal(kept, want) {
			r.T.Errorf("the points are %v, want %v", kept, want)
		}

		for id, want := range map[int64]string{older: "abc", last: "abcd", newest: "abx"} {
			_, err := restores.Start(ctx, k, &adminv1.RestoreTopicRequest{Topic: "orders", NewName: want, Point: fmt.Sprint(id)})
			r.Must(err)
			wait.For(r.T, "the restore", func() error {
				if t := r.Image().TopicByName(want); t == nil || t.Restore.Active() {
					return fmt.Errorf("%+v", t)
				}
				return nil
			})
			if got := r.letters(r.Image().TopicByName(want).Partitions[0].Leader, want, 0); got != want {
				r.T.Errorf("point %d has %q, want %q", id, got, want)
			}
		}
	})
}

// The origin keeps a restore from selecting the source's point, which lacks this cluster's records.
func TestASecondImportKeepsTheOriginOfARestoredCluster(t *testing.T) {
	run(t, combined, func(r *rig) {
		ctx, cancel := context.WithTimeout(r.T.Context(), time.Hour)
		defer cancel()
		r.writeMetadata(1, r.log, r.Nodes...)
		for _, n := range r.Nodes {
			n.Properties["remote.storage.url"] = "file:///store"
		}
		r.start(1, 2, 3)
		k := r.client()
		defer k.Close()
		cluster := r.Image().ClusterID()
		origin := point.Origin{Store: "file:///source", Cluster: "source", ID: 7, Time: 1000}
		earlier := metadata.BackupPoint{Cluster: cluster, ID: 1, Time: time.Now().UnixMilli(), Nonce: 1}
		root, err := point.Root{BackupPoint: earlier, Writer: &point.Writer{Origin: origin}}.Encode()
		r.Must(err)
		r.Must(objectstore.PutBytes(ctx, r.store, point.RootKey(earlier), root))

		created, err := backups.Create(ctx, k, func(*adminv1.BackupStatusResponse) {})
		r.Must(err)
		clusters, err := lineage.Describe(ctx, r.store, cluster)
		r.Must(err)
		if len(clusters) != 1 || clusters[0].Newest.ID != created.ID || clusters[0].Origin != origin {
			r.T.Errorf("after point %d, the store has %v", created.ID, clusters)
		}
	})
}
