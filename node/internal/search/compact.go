package search

import (
	"context"

	"cloakroom/securemem"
)

// compact moves the pages of the index together. A cell's nonce does not depend on its address, so nothing is decrypted.
func (x *Index) compact(ctx context.Context) {
	direct := func(step func()) bool { // queries read pages, but never use the slab
		step()
		return true
	}
	x.store.slab.Compact(direct, func(c *securemem.Compaction) bool {
		for id := range x.shards {
			s := &x.shards[id]
			s.mu.Lock()
			for _, g := range s.segments {
				for _, a := range g.arrays() {
					for i := 0; i < len(a.pages) && ctx.Err() == nil; i++ {
						a.pages[i] = c.MovePages(a.pages[i])
						if c.StepDone() {
							s.mu.Unlock()
							x.pacer.Yield()
							s.mu.Lock()
						}
					}
				}
			}
			s.mu.Unlock()
		}
		return ctx.Err() == nil
	})
}
