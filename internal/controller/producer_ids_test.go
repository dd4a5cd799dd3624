package controller

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	metadatav1 "github.com/chronik-stream/chronik/proto/metadata/v1"
)

func TestClustersIssueDifferentProducerIDs(t *testing.T) {
	env := Env{Intn: rand.New(rand.NewPCG(1, 2)).IntN}
	form := func(img *metadata.Image, env Env) *metadata.Image {
		cmd := &clusterv1.FormCluster{ClusterId: img.ClusterID() + "c", ForkedFrom: img.ClusterID()}
		records, _ := Decide(img, &clusterv1.Command{Kind: &clusterv1.Command_FormCluster{FormCluster: cmd}}, env)
		img, _ = img.Apply(img.Index()+1, records)
		return img
	}
	const used = 1 << 50
	issued := &metadata.Record{Kind: &metadatav1.Record_ProducerIds{ProducerIds: &metadatav1.ProducerIds{Next: used}}}
	original, _ := form(metadata.Empty(), env).Apply(2, []*metadata.Record{issued})

	for name, test := range map[string]struct {
		above  int64
		create func() *metadata.Image
	}{
		"new":  {0, func() *metadata.Image { return form(metadata.Empty(), env) }},
		"fork": {used, func() *metadata.Image { return form(original, env) }},
		"upgrade": {used, func() *metadata.Image {
			img, _ := original.Apply(3, []*metadata.Record{metadata.FeatureRecord(metadata.MirrorVersion, 0)})
			d := newDecision(img, env)
			d.setLevel(metadata.MirrorVersion, 1)
			img, _ = img.Apply(4, d.records)
			return img
		}},
		"import or restore": {used, func() *metadata.Image {
			image, _ := metadata.Empty().Apply(1, []*metadata.Record{issued})
			seed := NewSeed(image)
			img, _ := form(metadata.Empty(), env).Apply(2, []*metadata.Record{seed.Start().Record()})
			img, _ = img.Apply(3, seed.Next(img, env))
			return img
		}},
	} {
		a, b := test.create(), test.create()
		low, high := min(a.NextProducerID(), b.NextProducerID()), max(a.NextProducerID(), b.NextProducerID())
		if low < test.above+1<<40 || high-low < 1<<32 || a.ProducerIDFloor() != a.NextProducerID() {
			t.Errorf("%s: two clusters continue at %d and %d, with the floor %d", name, a.NextProducerID(), b.NextProducerID(), a.ProducerIDFloor())
		}
		loaded, _ := metadata.Empty().Apply(a.Index(), slices.Collect(a.Records()))
		if want := test.above == 0; a.NoOldProducerIDs() != want || loaded.NoOldProducerIDs() != want {
			t.Errorf("%s: NoOldProducerIDs is %t, and %t after a snapshot; want %t", name, a.NoOldProducerIDs(), loaded.NoOldProducerIDs(), want)
		}
	}

	img, farthest := original, Env{Intn: func(n int) int { return n - 1 }}
	for range 2000 {
		before := img.NextProducerID()
		if img = form(img, farthest); img.NextProducerID() < before || img.NextProducerID() >= 1<<53 {
			t.Fatalf("a fork jumped from %d to %d", before, img.NextProducerID())
		}
	}
}

func TestAClusterThatReturnsFromASnapshotIssuesOtherProducerIDs(t *testing.T) {
	env := Env{Intn: rand.New(rand.NewPCG(1, 2)).IntN}
	apply := func(img *metadata.Image, cmd *clusterv1.Command) *metadata.Image {
		records, _ := Decide(img, cmd, env)
		img, _ = img.Apply(img.Index()+1, records)
		return img
	}
	snapshot := apply(metadata.Empty(), &clusterv1.Command{Kind: &clusterv1.Command_FormCluster{FormCluster: &clusterv1.FormCluster{ClusterId: "c"}}})
	activate := &clusterv1.Command{Kind: &clusterv1.Command_ActivateController{ActivateController: &clusterv1.ActivateController{Node: 1, Term: 2}}}
	lost, restored := apply(snapshot, activate), apply(snapshot, activate)
	ids := []int64{snapshot.NextProducerID(), lost.NextProducerID(), restored.NextProducerID()}
	slices.Sort(ids)
	if ids[0] != snapshot.NextProducerID() || ids[1]-ids[0] < 1<<20 || ids[2]-ids[1] < 1<<20 {
		t.Errorf("the snapshot and its two successors continue at %d", ids)
	}
	if restored.ProducerIDFloor() != snapshot.ProducerIDFloor() || !restored.NoOldProducerIDs() {
		t.Error("a new term has changed the floor")
	}
}
