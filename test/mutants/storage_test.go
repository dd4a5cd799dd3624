package mutants

var storageMutants = []mutant{
	{
		Name:  "storage-skip-datasync",
		Bug:   "a flush does not sync the segment files",
		Tests: tests{"internal/storage": "TestPowerLoss"},
		Edits: []edit{{
			File: "internal/storage/flush_job.go",
			Old:  `if j.files[i].handle == nil {`,
			New:  `if j.files[i].handle == nil || MUTATED {`,
		}},
	},
	{
		Name:  "storage-skip-volume-sync",
		Bug:   "a flush of many logs does not sync their file system",
		Tests: tests{"internal/storage": "TestPowerLoss"},
		Edits: []edit{{
			File: "internal/storage/committer.go",
			Old: `
				if err := c.volumeSync.volume.Sync(); err != nil {
					c.dir.logger.Warn("syncfs failed; flushing logs individually from now on", "error", err)
					c.volumeSync.disable()
					return false`,
			New: `
				if !MUTATED {
					if err := c.volumeSync.volume.Sync(); err != nil {
						c.dir.logger.Warn("syncfs failed; flushing logs individually from now on", "error", err)
						c.volumeSync.disable()
						return false
					}`,
		}},
	},
	{
		Name:  "storage-publish-early",
		Bug:   "the flushed offset is published before the sync",
		Tests: tests{"internal/storage": "TestPowerLoss"},
		Edits: []edit{{
			File: "internal/storage/committer.go",
			Old:  `c.sync(jobs)`,
			New: `
				if MUTATED {
					for _, job := range jobs {
						if job.log.raiseFlushed(job.to.offset) {
							c.moved = append(c.moved, job.log)
						}
					}
					if c.dir.onFlush != nil && len(c.moved) > 0 {
						c.dir.onFlush(c.moved)
					}
					c.moved = c.moved[:0]
				}
				c.sync(jobs)`,
		}},
	},
	{
		Name:  "storage-skip-syncdir",
		Bug:   "a flush does not sync the directory that names the segment",
		Tests: tests{"internal/storage": "TestPowerLoss"},
		Edits: []edit{{
			File: "internal/storage/flush_job.go",
			Old:  `if j.newFiles {`,
			New:  `if j.newFiles && !MUTATED {`,
		}},
	},
	{
		Name:  "storage-ignore-sync-error",
		Bug:   "a sync that has failed counts as one",
		Tests: tests{"internal/storage": "TestPowerLoss"},
		Edits: []edit{{
			File: "internal/storage/flush_job.go",
			Old: `
				if err != nil {
					j.fail("flush", err)`,
			New: `
				if err != nil && !MUTATED {
					j.fail("flush", err)`,
		}},
	},
	{
		Name:  "storage-skip-crc",
		Bug:   "recovery trusts lengths and does not check the tail",
		Tests: tests{"internal/storage": "TestPowerLoss"},
		Edits: []edit{{
			File: "internal/storage/recover_scan.go",
			Old:  `w := segment.NewScanner(h, pos, f.size, segment.Checksums)`,
			New:  `w := segment.NewScanner(h, pos, f.size, map[bool]segment.Mode{false: segment.Checksums, true: segment.Headers}[MUTATED])`,
		}},
	},
	{
		Name:  "storage-forget-producers",
		Bug:   "recovery does not bring the producers' windows back",
		Tests: tests{"internal/storage": "TestPowerLoss"},
		Edits: []edit{{
			File: "internal/storage/producers.go",
			Old:  `for _, s := range segments {`,
			New: `
				if MUTATED {
					return producers.New(), nil
				}
				for _, s := range segments {`,
		}, {
			File: "internal/storage/recover_scan.go",
			Old: `
				if err := s.replay(r.state, &b, w, end, r.aborts.found); err != nil {
					return end, nil, err`,
			New: `
				if !MUTATED {
					if err := s.replay(r.state, &b, w, end, r.aborts.found); err != nil {
						return end, nil, err
					}`,
		}},
	},
	{
		Name:  "storage-truncate-unsynced",
		Bug:   "a truncation is answered before it is durable",
		Tests: tests{"internal/storage": "TestPowerLoss"},
		Edits: []edit{{
			File: "internal/storage/truncate.go",
			Old:  `jobs := make([]*flushJob, 0, len(cuts))`,
			New: `
				if MUTATED {
					return
				}
				jobs := make([]*flushJob, 0, len(cuts))`,
		}},
	},
	{
		Name:  "storage-start-unsaved",
		Bug:   "a log start is answered before it is durable",
		Tests: tests{"internal/storage": "TestPowerLoss"},
		Edits: []edit{{
			File: "internal/storage/trim.go",
			Old:  `t.unsaved = t.start > l.offsets.durableStart.Load()`,
			New:  `t.unsaved = t.start > l.offsets.durableStart.Load() && !MUTATED`,
		}},
	},
	{
		Name:  "cleaner-skip-sync-cleaned",
		Bug:   "a cleaned segment replaces others before its bytes are durable",
		Tests: tests{"internal/storage": "TestCompaction"},
		Edits: []edit{{
			File: "internal/storage/cleaning.go",
			Old: `
				if err == nil {
					err = f.Datasync()`,
			New: `
				if err == nil && !MUTATED {
					err = f.Datasync()`,
		}},
	},
	{
		Name:  "cleaner-skip-sync-swap",
		Bug:   "segments go before the one that replaces them has a durable name",
		Tests: tests{"internal/storage": "TestCompaction"},
		Edits: []edit{{
			File: "internal/storage/replace.go",
			Old: `
				if err := retryTooManyFiles(r.ctx, func() error { return fsys.SyncDir(l.dirPath()) }); err != nil {
					s.open.release()
					return l.fence("swap in compacted segment", err)`,
			New: `
				if !MUTATED {
					if err := retryTooManyFiles(r.ctx, func() error { return fsys.SyncDir(l.dirPath()) }); err != nil {
						s.open.release()
						return l.fence("swap in compacted segment", err)
					}`,
		}},
	},
	{
		Name:  "cleaner-point-early",
		Bug:   "a log counts as clean before it is",
		Tests: tests{"internal/storage": "TestCompaction"},
		Edits: []edit{{
			File: "internal/storage/cleaner.go",
			Old:  `if err := r.rewrite(); err != nil {`,
			New: `
				if MUTATED {
					_ = c.mark(p, r.pass.End())
				}
				if err := r.rewrite(); err != nil {`,
		}},
	},
	{
		Name:  "cleaner-full-map",
		Bug:   "a log counts as clean as far as it was dirty, though the map was full",
		Tests: tests{"internal/storage": "TestCompaction"},
		Edits: []edit{{
			File: "internal/storage/compaction/pass.go",
			Old:  `p.end = offset`,
			New: `
				if !MUTATED {
					p.end = offset
				}`,
		}},
	},
	{
		Name:  "cleaner-tombstones-early",
		Bug:   "tombstones go the first time they are met",
		Tests: tests{"internal/storage": "TestCompaction"},
		Edits: []edit{{
			File: "internal/storage/compaction/pass.go",
			Old:  `case r.Value == nil && p.purgeable() && !p.skipped:`,
			New:  `case r.Value == nil && (p.purgeable() && !p.skipped || MUTATED):`,
		}},
	},
	{
		Name:  "cleaner-forget-producers",
		Bug:   "the batches that retries are told from go",
		Tests: tests{"internal/storage": "TestCompaction"},
		Edits: []edit{{
			File: "internal/storage/cleaning.go",
			Old:  `return first || b.HasProducerID() && window.Needs(b)`,
			New:  `return first || b.HasProducerID() && !MUTATED && window.Needs(b)`,
		}},
	},
	{
		Name:  "storage-follower-forgets-producers",
		Bug:   "a follower does not learn producers from the batches that it copies",
		Tests: tests{"internal/storage": "TestRetriesAtAFormerFollower"},
		Edits: []edit{{
			File: "internal/storage/replicate.go",
			Old: `
					err := l.writeLocked(o)
					l.abandonLocked()
					return err
				}`,
			New: `
					err := l.writeLocked(o)
					l.abandonLocked()
					if MUTATED {
						l.mu.producers.Expire(math.MaxInt64)
					}
					return err
				}`,
		}},
	},
	{
		Name:  "producers-short-window",
		Bug:   "four batches of a producer are remembered, and five may be in flight",
		Tests: tests{"internal/storage": "TestRetriesAtAFormerFollower"},
		Edits: []edit{{
			File: "internal/storage/producers/state.go",
			Old:  `if p.n == window {`,
			New:  `if p.n == window || MUTATED && p.n == window-1 {`,
		}},
	},
	{
		Name:  "storage-truncation-keeps-producers",
		Bug:   "batches that a truncation has removed still count as written",
		Tests: tests{"internal/storage": "TestRetriesAtAFormerFollower"},
		Edits: []edit{{
			File: "internal/storage/truncate.go",
			Old:  `if unchanged {`,
			New:  `if unchanged || MUTATED {`,
		}},
	},
	{
		Name:  "storage-retention-above-the-bound",
		Bug:   "retention deletes records above the high watermark",
		Tests: tests{"internal/storage": "TestRetention"},
		Edits: []edit{{
			File: "internal/storage/retention.go",
			Old:  `if l.Err() == nil && (start <= l.offsets.watermark.Load() || start == l.LocalStart()) {`,
			New:  `if l.Err() == nil && (start <= l.offsets.watermark.Load() || start == l.LocalStart() || MUTATED) {`,
		}, {
			File: "internal/storage/retention.go",
			Old:  `case next > bound:`,
			New:  `case next > bound && !MUTATED:`,
		}},
	},
}
