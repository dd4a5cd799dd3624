package kafkadata

import "testing"

func TestDirectoryIsFromKafkaAtEveryStepOfFinish(t *testing.T) {
	f, _ := crashFixture(t)
	if !FromKafka(f.fs, "/data") || FromKafka(f.fs, "/other") {
		t.Fatal("Kafka's directory is not told from a new one")
	}
	f.mustImport()
	f.atEveryStep(func(f *fixture) { _ = Finish(f.Context(), f.fs, f.dirs) }, func(f *fixture) {
		interrupted := FromKafka(f.fs, "/data")
		f.ok(Finish(f.Context(), f.fs, f.dirs))
		if !interrupted || !FromKafka(f.fs, "/data") {
			f.Fatal("the directory has lost its origin")
		}
	})
}
