package memory

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func TestFits(t *testing.T) {
	for _, c := range []struct {
		what         string
		used, n, own int64
		class        Class
		want         bool
	}{
		{"a small one up to the limit", 90, 10, 0, Small, true},
		{"no further", 91, 10, 0, Small, false},
		{"a large one leaves a quarter", 65, 10, 0, Large, true},
		{"and no less", 66, 10, 0, Large, false},
		{"anything when nobody has any", 0, 1000, 0, Large, true},
		{"or nobody else", 100, 1000, 100, Large, true},
		{"a very large one beside half", 50, 60, 0, Large, true},
		{"but not beside more", 51, 60, 0, Large, false},
		{"the first part of a request beside whatever there is", 300, 25, 0, First, true},
		{"up to a quarter", 300, 26, 0, First, false},
	} {
		if got := New(100).fits(c.used, c.n, c.own, c.class); got != c.want {
			t.Errorf("%s: %v", c.what, got)
		}
	}
}

// TestFirstHasAQuarter: while one holds more than there is, the others have a quarter of the account for the first parts of
// their requests, each as soon as another gives some of it back.
func TestFirstHasAQuarter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := New(100)
		if !a.TryTake(200, 0, Large) || !a.TryTake(20, 0, First) || a.TryTake(10, 0, First) || a.TryTake(1, 0, Small) {
			t.Error("a quarter is for the first parts, no more, and for them alone")
		}
		next := make(chan error, 1)
		go func() { next <- a.Take(t.Context(), 10, 0, First) }()
		synctest.Wait()
		a.GiveFirst(20)
		if err := <-next; err != nil {
			t.Error(err)
		}
		a.GiveFirst(10)
		a.Give(200)
		if a.Used() != 0 || !a.Assured(25) {
			t.Errorf("%d used", a.Used())
		}
	})
}

func TestTakersWaitTheirTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := New(100)
		a.Force(100)
		var got []int64
		var mu sync.Mutex
		take := func(n int64, c Class) {
			go func() {
				if err := a.Take(t.Context(), n, 0, c); err != nil {
					t.Error(err)
				}
				mu.Lock()
				got = append(got, n)
				mu.Unlock()
			}()
			synctest.Wait()
		}
		take(20, Large)
		take(10, Large)
		take(5, Small)
		take(6, Small)
		want := func(n int) {
			t.Helper()
			synctest.Wait()
			if len(got) != n {
				t.Errorf("%v have been given", got)
			}
		}
		a.Give(5)
		want(1)
		a.Give(6)
		want(2)
		a.Give(20) // used 80: a quarter is not for large ones, and the second does not pass the first
		want(2)
		a.Give(25)
		want(3)
		a.Give(10)
		want(4)
		if a.Used() != 75 || a.Waiting() != 0 {
			t.Errorf("%d used, %d wait", a.Used(), a.Waiting())
		}
	})
}

// TestALargeTakerGetsItsTurn: small takers, who always leave less than it needs, do not pass one who waits.
func TestALargeTakerGetsItsTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := New(100)
		a.Force(3 * 18)
		var served atomic.Int32
		take := func(n int64) {
			go func() {
				if err := a.Take(t.Context(), n, 0, Large); err != nil {
					t.Error(err)
				}
				if n == 60 {
					served.Store(1)
				}
			}()
			synctest.Wait()
		}
		take(60)
		for range 3 { // one comes whenever one goes
			if served.Load() == 0 && a.TryTurn(18, 0, Large) {
				t.Error("one who would wait passes one who waits")
			}
			take(18)
			a.Give(18)
			synctest.Wait()
		}
		if served.Load() == 0 {
			t.Error("the large one still waits")
		}
		a.Give(60)
		synctest.Wait()
		a.Give(3 * 18)
		if a.Used() != 0 || a.Waiting() != 0 || a.held != 0 {
			t.Errorf("%d used, %d wait and hold %d", a.Used(), a.Waiting(), a.held)
		}
	})
}

// TestWaitersDoNotWaitForEachOther: two who hold memory, and wait for more, are served before one who cannot be while they hold it.
func TestWaitersDoNotWaitForEachOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := New(100)
		a.Force(2*30 + 10)
		served := 0
		take := func(own int64) {
			go func() {
				if err := a.Take(t.Context(), 60, own, Large); err != nil {
					t.Error(err)
				}
				a.Give(own)
				served++
				a.Give(60)
			}()
			synctest.Wait()
		}
		take(0)
		take(30)
		if served != 0 {
			t.Error("one passes another who can be served when those have finished who do not wait")
		}
		take(30)
		a.Give(10)
		synctest.Wait()
		if served != 3 || a.Used() != 0 {
			t.Errorf("%d are served, %d used", served, a.Used())
		}
	})
}

// TestALateTakerIsPassedNoMore: those who need less pass one who waits until the next Tick, but for the first parts of requests in their quarter.
func TestALateTakerIsPassedNoMore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := New(100)
		a.Force(60)
		given := make(chan error, 1)
		go func() { given <- a.Take(t.Context(), 50, 0, Large) }()
		synctest.Wait()
		if !a.TryPass(10, 0, Large) || !a.TryPass(30, 0, First) {
			t.Error("they do not pass one who has just come")
		}
		a.Give(10)
		a.GiveFirst(30)
		a.Tick()
		if a.TryPass(10, 0, Large) || a.TryPass(30, 0, First) || !a.TryPass(20, 0, First) {
			t.Error("one who is late leaves the others more or less than a quarter")
		}
		a.Give(30)
		if err := <-given; err != nil {
			t.Error(err)
		}
		a.Give(50)
		if !a.TryPass(10, 0, Large) {
			t.Error("nobody is late any more")
		}
	})
}

// TestStuck: waiters are stuck if what they hold themselves is in their way, and not what others will give back.
func TestStuck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := New(100)
		a.Force(90)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		for i, stuck := range []bool{false, false, true} { // two go on one after the other; of three none has half of the account beside the others
			go func() { _ = a.Take(ctx, 60, 30, Large) }()
			synctest.Wait()
			if a.Stuck() != stuck {
				t.Errorf("%d who wait are stuck: %v", i+1, !stuck)
			}
		}
	})
}

func TestATakerThatGivesUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := New(100)
		a.Force(60)
		ctx, cancel := context.WithCancelCause(t.Context())
		tired, next := make(chan error, 1), make(chan error, 1)
		go func() { tired <- a.Take(ctx, 20, 0, Large) }()
		synctest.Wait()
		go func() { next <- a.Take(t.Context(), 10, 0, Large) }()
		synctest.Wait()
		why := errors.New("tired")
		cancel(why)
		if err := <-tired; !errors.Is(err, why) {
			t.Error(err)
		}
		if err := <-next; err != nil { // it fits, once the waiter before it has given up
			t.Error(err)
		}
		if a.Used() != 70 {
			t.Errorf("%d used", a.Used())
		}
	})
}

// TestWhatIsKeptGivesWay: spare memory is freed when the account needs its space.
func TestWhatIsKeptGivesWay(t *testing.T) {
	a := New(160)
	dropped := false
	a.OnShort(func() { a.Keep(-60); dropped = true })
	a.Keep(60)
	if !a.TryTake(110, 0, Small) || dropped {
		t.Error("both fit, but for a sixteenth")
	}
	a.Force(1)
	if !dropped || a.Over() != -49 {
		t.Errorf("dropped %v, %d over", dropped, a.Over())
	}
}

func TestManyTakers(t *testing.T) {
	a := New(1000)
	var wg sync.WaitGroup
	for i := range 16 {
		wg.Go(func() {
			for j := range 500 {
				n, c := int64(1+(i*37+j*11)%400), Class(i%int(classes))
				if err := a.Take(context.Background(), n, 0, c); err != nil {
					t.Error(err)
				}
				if c == First {
					a.GiveFirst(n)
				} else {
					a.Give(n)
				}
			}
		})
	}
	wg.Wait()
	if a.Used() != 0 || a.Waiting() != 0 || a.first.Load() != 0 {
		t.Errorf("%d used, %d of them as first parts, %d wait", a.Used(), a.first.Load(), a.Waiting())
	}
}
