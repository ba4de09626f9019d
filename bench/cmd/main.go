// Command cmd runs the benchmark: `make bench`, or
// `make bench ARGS=-quick` for a run that only tells whether it works.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"strings"
	"syscall"

	"cloakroom/bench"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		stop()
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string) error {
	cfg, publish, err := parse(args)
	if errors.Is(err, flag.ErrHelp) {
		return nil
	}
	if err != nil {
		return err
	}
	if publish {
		return bench.Publish(cfg.Out, "bench/README.md")
	}
	report, err := bench.Run(ctx, cfg)
	os.Stdout.Write(report.Markdown())
	return err
}

func parse(args []string) (cfg bench.Config, publish bool, err error) {
	flags := flag.NewFlagSet("bench", flag.ContinueOnError)
	flags.BoolVar(&publish, "publish", false, "measure nothing, but write the saved parts into bench/README.md")
	quick := flags.Bool("quick", false, "only try the scenarios; the figures mean nothing")
	cloakroom := flags.String("cloakroom", "bin/cloakroom", "program to measure")
	against := flags.String("against", "", "another build of the program, to compare resolves and imports with")
	peer := flags.String("peer", bench.FindPeer(), "valkey-server or redis-server to compare with; empty for none")
	flags.StringVar(peer, "redis", *peer, "the same as -peer")
	postgres := flags.String("postgres", bench.FindPostgres(), "folder with PostgreSQL's initdb and postgres, to compare deposits and search with; empty for none")
	etcd, _ := exec.LookPath("etcd")
	flags.StringVar(&etcd, "etcd", etcd, "etcd, to compare idle nodes with; empty for none")
	out := flags.String("out", "", "folder for the parts and the report (default bench/out, or bench/out/quick)")
	limit := flags.Duration("limit", bench.Full().Limit, "time after which a scenario has failed")
	only := flags.String("only", "", "scenarios, separated by commas: "+strings.Join(bench.Scenarios(), ", "))
	people := flags.Int("people", 0, "people in a single node, from which the other sizes follow; 0: the usual number")
	rounds := flags.Int("rounds", 0, "rounds for each server; 0: the usual number")
	round := flags.Duration("round", 0, "length of a round; 0: the usual one")
	if err := flags.Parse(args); err != nil {
		return cfg, false, err
	}
	if flags.NArg() > 0 {
		return cfg, false, fmt.Errorf("unexpected %q: choose scenarios with -only", flags.Arg(0))
	}
	cfg, folder := bench.Full(), "bench/out"
	if *quick {
		cfg, folder = bench.Quick(), "bench/out/quick"
	}
	cfg.Cloakroom, cfg.Against, cfg.Peer, cfg.Postgres, cfg.Etcd = *cloakroom, *against, *peer, *postgres, etcd
	cfg.Out, cfg.Log, cfg.Limit = cmp.Or(*out, folder), os.Stderr, *limit
	if n := *people; n > 0 {
		cfg.People, cfg.FewerPeople = n, n/4
	}
	if *rounds > 0 {
		cfg.Rounds = *rounds
	}
	if *round > 0 {
		cfg.Round = *round
	}
	if *only != "" {
		cfg.Only = strings.Split(*only, ",")
	}
	return cfg, publish, nil
}
