package loop

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// A broker whose disk is slow leads nothing if another one is better off, and gets no leadership back for five minutes.
func TestStorageOfABroker(t *testing.T) {
	const (
		well, suspect, settling = clusterv1.Storage_STORAGE_UNSPECIFIED, clusterv1.Storage_STORAGE_SUSPECT, clusterv1.Storage_STORAGE_SETTLING
		ok, low                 = clusterv1.Storage_STORAGE_OK, clusterv1.Storage_STORAGE_LOW
	)
	synctest.Test(t, func(t *testing.T) {
		alive := time.Now().Add(time.Hour)
		a, b := &session{broker: 1, heard: time.Now(), expires: alive}, &session{broker: 2, heard: time.Now(), expires: alive}
		s, reg := &sessions{byBroker: map[int32]*session{1: a, 2: b}}, &metadata.Broker{ID: 1}
		step := func(what string, own, other time.Duration, said, want clusterv1.Storage) {
			t.Helper()
			a.flush = own
			b.flushes.record(other, time.Now())
			if reg.Storage = s.storageOf(a, reg, said); reg.Storage != want {
				t.Errorf("%s: %v, want %v", what, reg.Storage, want)
			}
		}
		step("all is well", time.Millisecond, time.Millisecond, ok, well)
		step("all are slow", time.Second, time.Second/2, suspect, well)
		time.Sleep(flushMemory*time.Second - time.Nanosecond)
		step("the other was slow not long ago", time.Second, 0, suspect, well)
		time.Sleep(time.Nanosecond)
		step("one is slow", time.Second, time.Second/4, suspect, suspect)
		step("now all are slow", time.Second, time.Second, suspect, suspect)
		step("it is quick again", 0, 0, ok, suspect)
		time.Sleep(trustAfter - time.Nanosecond)
		step("a moment later it hangs again", time.Second, 0, suspect, suspect)
		step("and is quick again", 0, 0, ok, suspect)
		time.Sleep(trustAfter)
		step("it was quick for a while", 0, 0, ok, settling)
		time.Sleep(4 * time.Minute)
		step("four minutes later", 0, 0, ok, settling)
		step("it is slow once more", time.Second, 0, suspect, suspect)
		step("and quick", 0, 0, ok, suspect)
		time.Sleep(5*time.Minute - time.Nanosecond)
		step("five minutes are not over", 0, 0, ok, settling)
		time.Sleep(time.Nanosecond)
		step("five minutes later", 0, 0, ok, well)
		step("nearly full", 0, 0, low, low)
		step("with space", 0, 0, ok, well)
		b.expires = time.Now()
		step("the other one is silent", time.Second, 0, suspect, well)
	})
}
