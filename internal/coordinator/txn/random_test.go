package txn

import (
	"math/rand/v2"
	"testing"
	"time"
)

// TestRandomHistories lets producers that share an id send any request with any identity that they were ever given,
// while records are lost, coordinators change and transactions time out. It starts near the last epoch.
func TestRandomHistories(t *testing.T) {
	for seed := range uint64(300) {
		rng := rand.New(rand.NewPCG(seed, 0))
		r := newRig(t)
		given := []Producer{{7, lastEpoch - int16(rng.IntN(6))}}
		r.seed("a", given[0])
		r.holdCommits, r.holdMarkers = true, true

		type sent struct {
			*answer
			as      Producer
			commits bool
		}
		var unanswered []sent
		acknowledged := map[Producer]bool{} // commits of version 2
		for range 200 {
			as := given[max(len(given)-1-rng.IntN(6)/4-rng.IntN(10)/9, 0)]
			switch n := rng.IntN(20); {
			case n < 1:
				unanswered = append(unanswered, sent{answer: r.initAs("a", []Producer{as, NoProducer}[rng.IntN(2)])})
			case n < 6:
				unanswered = append(unanswered, sent{answer: r.add("a", as, v2, Partition{"t", rng.Int32N(3)})})
			case n < 9:
				outcome := rng.IntN(3) > 0
				r.nextID++
				unanswered = append(unanswered, sent{r.send(End{Transaction: Transaction{"a", as.ID, as.Epoch, v2}, Commit: outcome, UnusedID: r.nextID}), as, outcome})
			case n < 14:
				r.commit()
			case n < 17:
				r.writeMarkers()
			case n < 18:
				r.advance(time.Duration(rng.IntN(70)) * time.Second)
			case n < 19:
				r.takeOver()
			default:
				r.log = r.log[:r.committed]
				r.takeOver()
			}
			kept := unanswered[:0]
			for _, s := range unanswered {
				switch {
				case !s.done:
					kept = append(kept, s)
				case s.err == nil:
					given = append(given, s.producer)
					acknowledged[s.as] = acknowledged[s.as] || s.commits
					if s.producer.Epoch < 0 || s.producer.Epoch > lastEpoch {
						t.Fatalf("seed %d: a producer got %v", seed, s.producer)
					}
				}
			}
			unanswered = kept
		}
		r.holdCommits, r.holdMarkers = false, false
		r.commit()
		r.advance(timeout + maxWait)
		for _, s := range unanswered {
			if !s.done {
				t.Fatalf("seed %d: a request was never answered", seed)
			}
		}
		if md := r.m.metadata("a"); md.State.open() || len(r.m.completions) > 0 {
			t.Fatalf("seed %d: a transaction hangs: %+v", seed, md)
		}

		outcomes := map[Producer]bool{}
		for _, m := range r.written {
			of := Producer{m.Producer.ID, m.Producer.Epoch - 1}
			if earlier, seen := outcomes[of]; seen && earlier != m.Commit {
				t.Fatalf("seed %d: the transaction of %v got both kinds of markers", seed, of)
			}
			outcomes[of] = m.Commit
		}
		for p, committed := range acknowledged {
			if committed && !outcomes[p] {
				t.Fatalf("seed %d: the commit of %v was acknowledged, but got no commit markers", seed, p)
			}
		}
		live := r.m.Dump()
		if r.takeOver(); r.m.Dump() != live {
			t.Fatalf("seed %d: the log produces\n%s\ninstead of\n%s", seed, r.m.Dump(), live)
		}
	}
}
