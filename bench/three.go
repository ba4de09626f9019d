package bench

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"cloakroom/bench/internal/server"
	"cloakroom/internal/wait"
)

// defaultNodes is the usual size of a cluster, in which each node holds every shard.
const defaultNodes = 3

// three measures the backups of three nodes, one caller's deposits, their pages, and their seal.
func (r *run) three(ctx context.Context) error {
	t, err := r.startFilled(ctx, ours, options{nodes: defaultNodes}, r.People)
	if err != nil {
		return err
	}
	if err := r.settle(ctx); err != nil {
		return err
	}
	began := time.Now()
	file, err := t.node.saveBackup(ctx)
	if err != nil {
		return err
	}
	if file.Subjects != r.People {
		return fmt.Errorf("the backup has %d of %d people", file.Subjects, r.People)
	}
	r.addFigure("MiB in a backup of "+thousands(r.People)+" names", mib(file.Bytes))
	r.addFigure("seconds of `backup save` for each GiB", time.Since(began).Seconds()*1024/mib(file.Bytes))
	w, err := nodeWay(ctx, ours, t.node)
	if err != nil {
		return err
	}
	rate, err := callRate(1, r.Round, func() error { return r.writeNext(w) })
	if err != nil {
		return err
	}
	if err := w.checkWrites(); err != nil {
		return err
	}
	r.addFigure("mean ms for one caller's deposit", 1e3/rate)
	if err := r.pagesOnAllNodes(ctx, t.node.cluster); err != nil {
		return err
	}
	began = time.Now()
	_, err = t.node.cliAs(ctx, "operator", "seal")
	const restarted = "the cluster was sealed by order" // only the process after the exec logs this
	for err == nil && slices.ContainsFunc(t.servers, func(s *server.Server) bool { return !strings.Contains(s.Log(), restarted) }) {
		err = wait.For(ctx, 10*time.Millisecond)
	}
	r.addFigure("seconds from `seal` until every node has restarted without keys", time.Since(began).Seconds())
	return err
}

// pagesOnAllNodes keeps every node busy with pages for ten rounds, in which each sends its audit log several times.
func (r *run) pagesOnAllNodes(ctx context.Context, c *cluster) error {
	g := &growingCluster{cluster: c}
	var answers tally
	if err := g.showEverybody(ctx, &answers); err != nil {
		return err
	}
	pages := 0
	began := time.Now()
	for time.Since(began) < 10*r.Round {
		next := g.randomPages()
		if err := c.spread(ctx, next, &answers); err != nil {
			return err
		}
		pages += next.count
	}
	took := time.Since(began)
	if answers.lastFault != nil {
		return answers.lastFault
	}
	r.addFigure("seconds for 100,000 pages on three busy nodes", took.Seconds()*1e5/float64(pages))
	return nil
}
