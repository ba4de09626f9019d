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
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"cloakroom/bench"
)

// pages are the files that -publish rewrites.
var pages = []string{"README.md", "bench/README.md"}

func main() {
	bench.ServeAsChild()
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
	if publish && !cfg.ToPublish {
		return bench.Publish(cfg.Out, pages...)
	}
	report, err := bench.Run(ctx, cfg)
	os.Stdout.Write(report.Markdown())
	measured := len(report) > 0 && ctx.Err() == nil
	if publish && measured {
		return errors.Join(err, bench.Publish(cfg.Out, pages...))
	}
	return err
}

func parse(args []string) (cfg bench.Config, publish bool, err error) {
	flags := flag.NewFlagSet("bench", flag.ContinueOnError)
	flags.BoolVar(&publish, "publish", false, "write the saved parts into README.md and bench/README.md; with -rounds, measure first")
	quick := flags.Bool("quick", false, "only try the scenarios; the figures mean nothing")
	cloakroom := flags.String("cloakroom", "bin/cloakroom", "program to measure")
	against := flags.String("against", "", "another build of the program, to compare resolves and imports with")
	peer := flags.String("peer", bench.FindPeer(), "valkey-server or redis-server to compare with; empty for none")
	flags.StringVar(peer, "redis", *peer, "the same as -peer")
	postgres := flags.String("postgres", bench.FindPostgres(), "folder with PostgreSQL's initdb and postgres, to compare columns and search with; empty for none")
	vault, _ := exec.LookPath("vault")
	flags.StringVar(&vault, "vault", vault, "vault, to compare with its transit engine; empty for none")
	flags.String("etcd", "", "has no effect")
	out := flags.String("out", "", "folder for the parts and the report (default bench/out, or bench/out/quick)")
	limit := flags.Duration("limit", bench.Full().Limit, "time after which a scenario has failed")
	only := flags.String("only", "", "scenarios, separated by commas: "+strings.Join(bench.Scenarios(), ", "))
	people := flags.Int("people", 0, "people in a single node, from which the other sizes follow; 0: the usual number")
	rounds := flags.Int("rounds", 0, "rounds for each server, from which the other repetitions follow; 0: the usual number")
	round := flags.Duration("round", 0, "length of a round; 0: the usual one")
	nodes := flags.String("nodes", "", "sizes of the clusters in the scenario growth, separated by commas; empty: 3,6,12")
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
	cfg.Cloakroom, cfg.Against, cfg.Peer, cfg.Postgres, cfg.Vault = *cloakroom, *against, *peer, *postgres, vault
	cfg.Out, cfg.Log, cfg.Limit = cmp.Or(*out, folder), os.Stderr, *limit
	if n := *people; n > 0 {
		cfg.People, cfg.FewerPeople = n, n/4
	}
	if *rounds > 0 {
		cfg.ToPublish = publish
		cfg.Tail = cfg.Tail * time.Duration(*rounds) / time.Duration(cfg.Rounds)
		cfg.ClientRounds = cfg.ClientRounds * *rounds / cfg.Rounds
		cfg.Rounds, cfg.Repeats = *rounds, min(*rounds, cfg.Repeats)
	}
	if *round > 0 {
		cfg.Round = *round
	}
	if *nodes != "" {
		if cfg.Nodes, err = parseNumbers(*nodes); err != nil {
			return cfg, false, fmt.Errorf("read -nodes: %w", err)
		}
	}
	flags.Visit(func(f *flag.Flag) {
		if slices.Contains([]string{"quick", "people", "rounds", "round", "nodes", "against"}, f.Name) {
			cfg.Flags += fmt.Sprintf(" -%s=%s", f.Name, f.Value)
		}
	})
	if *only != "" {
		cfg.Only = strings.Split(*only, ",")
	}
	return cfg, publish, nil
}

func parseNumbers(list string) (numbers []int, _ error) {
	for text := range strings.SplitSeq(list, ",") {
		n, err := strconv.Atoi(text)
		if err != nil {
			return nil, err
		}
		numbers = append(numbers, n)
	}
	return numbers, nil
}
