package registry

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/turns"
)

func TestARegistrationThatHasLostARaceIsNotOvertakenAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		var later sync.WaitGroup
		duringRetry := func() {
			later.Go(func() { r.want(register("r", record("c?")), `{"version":3}`) })
			synctest.Wait()
			r.want(register("r", record("a?")), `{"version":1}`) // neither request waits
			r.want(register("other", record("a?")), `{"version":1}`)
		}
		r.store.beforeUpdate = func() {
			r.want(register("r", record("a?")), `{"version":1}`)
			r.store.beforeUpdate = duringRetry
		}
		r.want(register("r", record("b?")), `{"version":2}`)
		later.Wait()
	})
}

func TestARegistrationThatHasWaitedFindsTheVersionOfAnotherProducer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		busy := turns.New(1)
		if _, err := busy.Take(t.Context(), "other"); err != nil {
			t.Fatal(err)
		}
		r.api.work = busy
		var waiting sync.WaitGroup
		waiting.Go(func() { r.want(register("r", record("a?")), `{"version":1}`) })
		time.Sleep(time.Second)
		synctest.Wait()
		r.api.work = turns.New(1)
		r.want(register("r", record("a?")), `{"version":1}`)
		r.store.beforeUpdate = func() { t.Error("the registration has repeated the check with its old state") }
		r.api.work = busy
		busy.Give()
		waiting.Wait()
	})
}
