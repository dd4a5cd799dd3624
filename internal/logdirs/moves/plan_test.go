package moves

import (
	"math/rand/v2"
	"slices"
	"testing"
)

// used returns a disk of 100 bytes that has only some logs.
func used(logs ...int64) disk {
	d := disk{total: 100, free: 100, logs: logs, count: len(logs), accepts: true}
	for _, size := range logs {
		d.free -= size
	}
	return d
}

// withFiles gives a disk 100 inodes, of which its logs take some.
func withFiles(d disk, logs ...int64) disk {
	d.inodes = inodes{total: 100, free: used(logs...).free, logs: logs}
	return d
}

// mirrored makes all logs of a disk mirrored, and keeps 30 bytes free of such logs.
func mirrored(d disk) disk {
	d.mirrors = mirrors{reserve: 30, any: len(d.logs) > 0, untiered: len(d.logs) > 0, logs: map[int]bool{}}
	for log := range d.logs {
		d.mirrors.logs[log] = true
	}
	return d
}

func pinned(d disk, log int) disk {
	d.pinned = map[int]bool{log: true}
	return d
}

func TestPlan(t *testing.T) {
	drained, cordoned := used(5, 50, 20), used()
	drained.drained, drained.accepts, cordoned.accepts = true, false, false
	slow := used()
	slow.slow = true
	paused := used()
	paused.paused = true
	held := used()
	held.held = 80
	booked, large := used(), disk{total: 1000, free: 300, accepts: true}
	booked.incoming = 60
	atQuota, hasQuota, small, tiered := used(1, 5, 14), used(), mirrored(used()), mirrored(used(20, 50))
	atQuota.atQuota, atQuota.hasQuota, atQuota.accepts, hasQuota.hasQuota = true, true, false, true
	noInodes := withFiles(used(2, 1), 40, 60)
	noInodes.full, noInodes.accepts, atQuota.full = true, false, true
	small.total, small.free, tiered.mirrors.untiered = 35, 35, false
	for name, c := range map[string]struct {
		disks   []disk
		balance bool
		want    *choice
	}{
		"even":                          {[]disk{used(20, 10), used(25)}, true, nil},
		"uneven":                        {[]disk{used(5, 20, 35), used(20)}, true, &choice{0, 1, 1}},
		"uneven without balancing":      {[]disk{used(5, 20, 35), used(20)}, false, nil},
		"crowded without balancing":     {[]disk{used(10), used(46, 40), used(30)}, false, &choice{1, 1, 0}},
		"one log would only swap them":  {[]disk{used(88), used()}, true, nil},
		"the emptiest is too small":     {[]disk{used(46, 40), {total: 20, free: 20, accepts: true}, used(30)}, false, &choice{0, 1, 2}},
		"large logs on a crowded disk":  {[]disk{used(48, 47), used(30)}, false, &choice{0, 1, 1}},
		"a large log would crowd it":    {[]disk{used(44, 44), used(43)}, false, nil},
		"crowded rather than full":      {[]disk{used(47, 46), used(43)}, false, &choice{0, 1, 1}},
		"a much larger crowded disk":    {[]disk{used(96), {total: 10_000, free: 1400, accepts: true}}, false, &choice{0, 0, 1}},
		"an empty mirror would pause":   {[]disk{mirrored(used(96, 0)), mirrored(used(75))}, false, nil},
		"a small mirror would pause":    {[]disk{mirrored(used(85, 1)), mirrored(used(75))}, false, nil},
		"paused rather than full":       {[]disk{mirrored(used(85, 10)), mirrored(used(75))}, false, &choice{0, 1, 1}},
		"a full disk needs space soon":  {[]disk{used(45, 5, 2, 0, 44), used()}, false, &choice{0, 2, 1}},
		"the large log must still fit":  {[]disk{used(45, 2, 52), used(44)}, false, &choice{0, 0, 1}},
		"cordoned destination":          {[]disk{used(46, 40), cordoned}, true, nil},
		"drain the largest that fits":   {[]disk{drained, used(60)}, false, &choice{0, 2, 1}},
		"relief before a drain":         {[]disk{drained, used(46, 40), used()}, false, &choice{1, 0, 2}},
		"no balancing to a slow disk":   {[]disk{used(5, 20, 35), slow}, true, nil},
		"relief avoids a slow disk":     {[]disk{used(46, 40), slow, used(30)}, false, &choice{0, 1, 2}},
		"only a slow disk has room":     {[]disk{drained, slow, used(89)}, false, &choice{0, 1, 1}},
		"few inodes left":               {[]disk{withFiles(used(2, 1), 30, 60), withFiles(used())}, false, &choice{0, 1, 1}},
		"the files would crowd it":      {[]disk{withFiles(used(2, 1), 30, 60), withFiles(used(1), 40)}, false, &choice{0, 0, 1}},
		"balancing spares inodes":       {[]disk{withFiles(used(30, 30), 30, 30), withFiles(used(1), 60)}, true, nil},
		"balancing spares a pin":        {[]disk{pinned(used(5, 20, 35), 2), used()}, true, &choice{0, 1, 1}},
		"relief overrides a pin":        {[]disk{pinned(used(46, 40), 0), used()}, false, &choice{0, 0, 1}},
		"only an empty log fits":        {[]disk{used(96, 0), used(30)}, false, &choice{0, 1, 1}},
		"an empty log moves last":       {[]disk{mirrored(used(0, 20, 50)), used()}, false, &choice{0, 1, 1}},
		"no room for an empty log":      {[]disk{used(96, 0), used(91)}, false, nil},
		"little room for an empty log":  {[]disk{used(95, 0), used(89)}, false, &choice{0, 1, 1}},
		"an empty log gains too little": {[]disk{used(86, 0), used(84)}, false, nil},
		"a quota before an empty log":   {[]disk{used(96, 0), atQuota, used(30)}, false, &choice{1, 1, 2}},
		"a quota before a crowded disk": {[]disk{used(46, 40), atQuota, used()}, false, &choice{1, 1, 2}},
		"inodes before a crowded disk":  {[]disk{used(46, 40), noInodes, used()}, false, &choice{1, 1, 2}},
		"an empty log of a full disk":   {[]disk{used(46, 40), used(96, 0), used()}, false, &choice{1, 1, 2}},
		"a quota before a critical one": {[]disk{used(90, 3), atQuota, used()}, false, &choice{1, 1, 2}},
		"the quicker of two disks":      {[]disk{used(48, 46), used(91, 2), used()}, false, &choice{1, 1, 2}},
		"the fuller one keeps its room": {[]disk{used(48, 46), used(91, 2), used(43)}, false, &choice{0, 1, 2}},
		"at a quota":                    {[]disk{atQuota, used(30)}, false, &choice{0, 1, 1}},
		"both have quotas":              {[]disk{atQuota, hasQuota}, false, nil},
		"no balancing to a quota":       {[]disk{used(5, 20, 35), hasQuota}, true, nil},
		"at the mirror reserve":         {[]disk{mirrored(used(20, 50)), mirrored(used())}, false, &choice{0, 0, 1}},
		"both near the reserve":         {[]disk{mirrored(used(20, 50)), mirrored(used(48))}, true, nil},
		"tiered at the reserve":         {[]disk{tiered, mirrored(used())}, false, nil},
		"balancing spares a mirror":     {[]disk{mirrored(used(10, 50)), small}, true, nil},
		"a drain avoids held space":     {[]disk{drained, held, used(30)}, false, &choice{0, 1, 2}},
		"relief avoids held space":      {[]disk{used(46, 40), held, used(30)}, false, &choice{0, 1, 2}},
		"no balancing into held space":  {[]disk{used(5, 20, 35), held}, true, nil},
		"relief avoids booked space":    {[]disk{used(46, 40), booked, large}, false, &choice{0, 1, 2}},
		"a drain avoids booked space":   {[]disk{drained, booked, large}, false, &choice{0, 1, 2}},
		"only booked space is left":     {[]disk{used(46, 40), booked}, false, &choice{0, 0, 1}},
		"a drain awaits its retry":      {[]disk{drained, paused}, false, nil},
		"drain without room":            {[]disk{drained, used(89)}, false, nil},
		"unknown sizes":                 {[]disk{{logs: []int64{1}, accepts: true}, {accepts: true}}, true, nil},
	} {
		got, found := plan(c.disks, c.balance)
		if found != (c.want != nil) || found && got != *c.want {
			t.Errorf("%s: got %+v, %t, want %+v", name, got, found, c.want)
		}
	}
}

func TestSmallLogsSpreadOverDisksOfSimilarUse(t *testing.T) {
	for name, c := range map[string]struct {
		source    disk
		otherUsed int64
		want      [2]int
	}{
		"drain":              {disk{free: 900_000, drained: true}, 1000, [2]int{50, 50}},
		"relief":             {disk{}, 1000, [2]int{50, 50}},
		"a much fuller disk": {disk{free: 900_000, drained: true}, 100_000, [2]int{100, 0}},
	} {
		c.source.total, c.source.logs = 1e6, slices.Repeat([]int64{1}, 100)
		disks := []disk{c.source, {total: 1e6, free: 1e6, accepts: true}, {total: 1e6, free: 1e6 - c.otherUsed, accepts: true}}
		for move, found := plan(disks, false); found; move, found = plan(disks, false) {
			disks[0].logs = disks[0].logs[1:]
			disks[move.to].free--
			disks[move.to].count++
		}
		if got := [2]int{disks[1].count, disks[2].count}; got != c.want {
			t.Errorf("%s: the destinations have %v logs, want %v", name, got, c.want)
		}
	}
}

func TestPlansEnd(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	for range 500 {
		disks, logs := make([]disk, 2+rng.IntN(4)), 0
		for i := range disks {
			d := &disks[i]
			d.total, d.accepts = 1000+rng.Int64N(3000), true
			for d.free = d.total; d.free > 300 && rng.IntN(12) > 0; logs++ {
				size := rng.Int64N(300)
				d.logs, d.free = append(d.logs, size), d.free-size
			}
		}
		for moves := 0; ; moves++ {
			c, found := plan(disks, true)
			if !found {
				break
			}
			from, to := &disks[c.from], &disks[c.to]
			size := from.logs[c.log]
			from.logs, from.free = slices.Delete(from.logs, c.log, c.log+1), from.free+size
			to.logs, to.free = append(to.logs, size), to.free-size
			if moves > logs || to.use(0) > ceiling {
				t.Fatalf("after %d moves of %d logs, the disks are %+v", moves, logs, disks)
			}
		}
	}
}

func TestPlanRepeatsAFailureOnlyAsALastChoice(t *testing.T) {
	for name, tc := range map[string]struct {
		logs     []int64
		canceled cancellation // of the first log
		failed   bool         // the emptiest disk
		want     choice
	}{
		"another destination":          {[]int64{50, 38}, cancellation{targets: [][16]byte{{1}}}, false, choice{0, 0, 2}},
		"another log":                  {[]int64{50, 38}, cancellation{targets: [][16]byte{{1}, {2}}}, false, choice{0, 1, 1}},
		"a readable log":               {[]int64{50, 38}, cancellation{unreadable: true}, false, choice{0, 1, 1}},
		"no other log fits":            {[]int64{5, 95}, cancellation{unreadable: true}, false, choice{0, 0, 1}},
		"another log has failed there": {[]int64{50, 38}, cancellation{}, true, choice{0, 0, 2}},
	} {
		disks := []disk{{logs: tc.logs, drained: true, canceled: map[int]cancellation{0: tc.canceled}}, used(), used(10)}
		disks[1].id[0], disks[2].id[0], disks[1].failed = 1, 2, tc.failed
		if got, found := plan(disks, false); !found || got != tc.want {
			t.Errorf("%s: got %v, %t, want %v", name, got, found, tc.want)
		}
	}
}

func TestTinyLogsMoveOnlyIfThatHelps(t *testing.T) {
	for name, c := range map[string]struct {
		logs      int
		otherFree int64
		want      bool
	}{
		"few, and a narrow gap":  {20, 1700, false},
		"few, and a wide gap":    {20, 2000, true},
		"many, and a narrow gap": {200, 1700, true},
	} {
		disks := []disk{
			{total: 10_000, free: 1400, logs: slices.Repeat([]int64{1}, c.logs), accepts: true},
			{total: 10_000, free: c.otherFree, accepts: true},
		}
		if _, found := plan(disks, true); found != c.want {
			t.Errorf("%s: a move is planned: %t, want %t", name, found, c.want)
		}
	}
}

func TestAFullDiskMovesSmallLogsFirstUnlessTheyFreeNothing(t *testing.T) {
	for size, want := range map[int64]int{1: 0, 200: 2, 5000: 2} {
		disks := []disk{{total: 1e6, logs: []int64{400_000, 1, size}}, {total: 1e6, free: 1e6, accepts: true}}
		if got, found := plan(disks, false); !found || got.log != want {
			t.Errorf("with a log of %d bytes: got %v, %t, want log %d", size, got, found, want)
		}
	}
}
