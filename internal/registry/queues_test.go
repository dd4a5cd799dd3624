package registry

import (
	"sync"
	"testing"
	"testing/synctest"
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
