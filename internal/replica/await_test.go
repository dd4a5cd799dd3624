package replica

import "testing"

// Between two leaderships, other records may take the offsets of an append.
func TestAWaitThatStartsLateFailsInALaterTenure(t *testing.T) {
	inBed(t, func(t *testing.T, b *bed) {
		b.topic("t")
		b.settle()
		p := b.partition("t")
		first := p.Tenure()
		target := b.append(p, "a")
		b.fence(1)
		b.settle()
		second := p.Tenure()
		b.unfence(1)
		b.settle()
		b.append(p, "b")
		b.settle()
		for _, all := range []bool{false, true} {
			w := &waiter{}
			if first.Acknowledged(target, all) || first.Await(target, all, w) || len(w.got) != 1 {
				t.Fatalf("all=%v: the wait of the first tenure did not fail: %v", all, w.got)
			}
			b.expectErr(w.got[0], ErrNotLeader)
			if !second.Await(target, all, w) {
				t.Errorf("all=%v: the records are not acknowledged in the second tenure", all)
			}
		}
	})
}
