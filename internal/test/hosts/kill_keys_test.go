//go:build linux

package hosts

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// All nodes and the operator's command are killed at a random moment of a backup, a rotation, a rekey or a restore.
// The operator then unseals any one node, and repeats the command. Nobody is lost, and no erased person is back.
// CUTS sets the number of kills, and SEED the moments.
func TestIntegrationKillsDuringBackupsAndKeyChangesLoseNoData(t *testing.T) {
	integration(t)
	t.Parallel()
	f, n := startThreeNodes(t, nil)
	seed := uint64(rounds("SEED", rand.IntN(1<<30)))
	t.Logf("SEED=%d", seed)
	k := &killer{Fleet: f, t: t, rng: rand.New(rand.NewPCG(seed, 1)), at: n, worker: f.Principal(n, "worker", workerGrant...)}
	f.write("share", f.Shares[0])
	k.storeCrowd()
	tasks := []*task{{name: "backup", run: k.backup}, {name: "rotation", run: k.rotate}, {name: "rekey", run: k.rekey}, {name: "restore", run: k.restore}}
	for kills := range rounds("CUTS", len(tasks)) {
		task := tasks[kills%len(tasks)]
		for try := 0; !k.round(task); try++ {
			if try == 10 {
				t.Fatalf("each %s ends before its kill", task.name)
			}
		}
		if t.Failed() {
			t.Fatalf("after %d kills, the last in a %s", kills+1, task.name)
		}
	}
	k.finish(k.backup)
	t.Log(f.Do("backup", "verify", "backups", "--share-file", f.token("share")))
}

// task is the work of an operator, who can repeat it after a failure.
type task struct {
	name  string
	run   func(context.Context) error
	takes time.Duration // estimated duration
}

type killer struct {
	*Fleet
	t      *testing.T
	rng    *rand.Rand
	at     *Node // the node that the operator calls
	worker string
	loads  []*Load
	// restores counts the restores, and copied says that `backup restore` has succeeded for the last one.
	restores int
	copied   bool
	cluster  string // its fingerprint
}

// round runs a task under load, and checks everybody afterwards. It reports whether the kill came in time.
func (k *killer) round(task *task) (killed bool) {
	load := k.StartLoad(k.worker, 2, 10*time.Millisecond, k.Serving)
	k.loads = append(k.loads, load)
	if task.name == "restore" {
		k.loseAllNodes(load)
	}
	if task.takes == 0 {
		task.takes = 2 * time.Second
	}
	moment, begun := time.Duration(k.rng.Int64N(int64(task.takes))), time.Now()
	ctx, cancel := context.WithTimeout(k.t.Context(), moment)
	defer cancel()
	err := task.run(ctx)
	if killed = ctx.Err() != nil; killed {
		k.t.Logf("%s: killed after %v", task.name, moment)
		task.takes += task.takes / 4 // so that later moments are drawn too
		names := k.Names()
		for _, name := range names {
			k.Node(name).Process().Kill()
		}
		if task.name != "restore" {
			k.restart(names)
		}
		k.finish(task.run)
	} else {
		must(k.t, err)
		task.takes = time.Since(begun)
	}
	if task.name == "restore" {
		k.growAgain()
	}
	report(k.t, "wrong", load.Stop().Wrong)
	k.AwaitSettled(3, time.Minute)
	k.checkEverybody()
	return killed
}

// finish repeats a task until it succeeds.
func (k *killer) finish(run func(context.Context) error) {
	ctx, cancel := context.WithTimeout(k.t.Context(), 2*defaultTimeout)
	defer cancel()
	Await(k.t, defaultTimeout, func() error { return run(ctx) })
}

// restart starts the nodes, and unseals a random one with whichever share opens it.
func (k *killer) restart(names []string) {
	for _, name := range names {
		k.Node(name).Start("")
	}
	for _, name := range names {
		k.Node(name).Process().AwaitLine(k.t, "stage=sealed", defaultTimeout)
	}
	shares, err := filepath.Glob(k.token("share") + "*")
	must(k.t, err)
	first := k.Node(names[k.rng.IntN(len(names))])
	if !slices.ContainsFunc(shares, func(share string) bool {
		_, _, code := first.As("operator", "unseal", "--share-file", share)
		return code == 0
	}) {
		k.t.Fatalf("none of %v opens %s", shares, first.Name)
	}
	for _, name := range names {
		k.Node(name).Process().AwaitLine(k.t, readyLine, defaultTimeout)
	}
}

// cli runs the command line until it ends, or ctx kills it.
func (k *killer) cli(ctx context.Context, args ...string) (string, error) {
	stdout, stderr, code := run(prepare(k.console.Command(ctx, k.Program, args...), k.Dir))
	if code != 0 {
		return "", fmt.Errorf("cloakroom %s: exit code %d\n%s%s", strings.Join(args, " "), code, stdout, stderr)
	}
	return stdout, nil
}

func (k *killer) operate(ctx context.Context, args ...string) (string, error) {
	return k.cli(ctx, append(args, k.at.At("operator")...)...)
}

func (k *killer) backup(ctx context.Context) error {
	must(k.t, os.MkdirAll(filepath.Join(k.Dir, "backups"), 0o700))
	out, err := k.operate(ctx, "backup", "save", "backups", "--keep", "2", "--json")
	if err != nil {
		return err
	}
	var saved struct{ Cluster string }
	must(k.t, json.Unmarshal([]byte(out), &saved))
	k.cluster = saved.Cluster
	return nil
}

func (k *killer) rotate(ctx context.Context) error {
	if _, err := k.operate(ctx, "keys", "rotate"); err != nil && !strings.Contains(err.Error(), "under way") {
		return err
	}
	return k.awaitRotation(ctx)
}

func (k *killer) rekey(ctx context.Context) error {
	_, err := k.operate(ctx, "keys", "rekey", "--replace", "--share-file", k.token("share"))
	if err != nil && strings.Contains(err.Error(), "--cancel") {
		_, cancelled := k.operate(ctx, "keys", "rekey", "--cancel")
		return errors.Join(err, cancelled)
	}
	if err != nil {
		return err
	}
	return k.awaitRotation(ctx)
}

// awaitRotation waits for the end of a rotation, and takes the backup that it asks for. Then it destroys the old shares.
func (k *killer) awaitRotation(ctx context.Context) error {
	for ctx.Err() == nil {
		_, err := k.operate(ctx, "keys", "show", "--wait=300ms")
		if err == nil {
			old, err := filepath.Glob(k.token("share") + ".old-*")
			for _, path := range old {
				err = errors.Join(err, os.Remove(path))
			}
			return err
		}
		if strings.Contains(err.Error(), "backup save") {
			if err := k.backup(ctx); err != nil {
				return err
			}
		}
	}
	return ctx.Err()
}

// loseAllNodes takes a backup after the load's last request, and destroys the cluster.
func (k *killer) loseAllNodes(load *Load) {
	Await(k.t, defaultTimeout, func() error {
		if load.Stats().Requests < 50 {
			return errors.New("the load has hardly begun")
		}
		return nil
	})
	load.Stop()
	k.finish(k.backup)
	for _, name := range k.Names() {
		k.Node(name).Process().Kill()
		must(k.t, os.RemoveAll(k.Node(name).Data()))
	}
	k.restores++
	k.at, k.copied = k.Node(fmt.Sprintf("r%d-1", k.restores)), false
}

func (k *killer) restore(ctx context.Context) error {
	if !k.copied {
		out, err := k.cli(ctx, "backup", "restore", "backups", "--config", k.at.Config(), "--cluster", k.cluster, "--json")
		if err != nil {
			return err
		}
		var made struct{ Fingerprint string }
		must(k.t, json.Unmarshal([]byte(out), &made))
		k.founder, k.Fingerprint, k.copied = k.at, made.Fingerprint, true
	}
	if len(k.Names()) == 0 {
		k.at.Start("").AwaitLine(k.t, "stage=sealed", defaultTimeout)
	}
	_, err := k.operate(ctx, "recover", "--accept-unknown-erasures", "--share-file", k.token("share"))
	return err
}

// growAgain takes the steps that follow a restore.
func (k *killer) growAgain() {
	k.at.Do("operator", "shards", "accept-loss", "--yes")
	k.Join(k.at, fmt.Sprintf("r%d-2", k.restores), fmt.Sprintf("r%d-3", k.restores))
	folder := filepath.Join(k.Dir, "backups")
	must(k.t, os.RemoveAll(folder))
	k.at.Do("operator", "backup", "forget", folder)
}

// crowd is the number of people who never change. They make a backup and a rewrap last long enough for a kill to interrupt them.
const crowd, crowdBatch = 10_000, 1000

func crowdIDs(from int) (ids []string) {
	for i := from; i < from+crowdBatch; i++ {
		ids = append(ids, fmt.Sprintf(`"00000000-0000-4000-8000-%012d"`, i))
	}
	return ids
}

func (k *killer) storeCrowd() {
	for from := 0; from < crowd; from += crowdBatch {
		const fields = `,"fields":{"display_name":"Ada Lovelace"}}`
		body := `{"subjects":[{"id":` + strings.Join(crowdIDs(from), fields+`,{"id":`) + fields + `]}`
		if a := k.at.sendWithRetry(k.operators, k.worker, "POST", "/v1/subjects/batch", body); a.code != 200 {
			k.t.Fatal(a)
		}
	}
}

func (k *killer) checkEverybody() {
	for _, load := range k.loads {
		for _, w := range load.clients {
			report(k.t, "wrong", w.verify(k.at))
		}
	}
	report(k.t, "wrong", k.loads[len(k.loads)-1].Verify())
	n := k.Serving()[k.rng.IntN(3)]
	for from := 0; from < crowd; from += crowdBatch {
		a := n.sendWithRetry(k.operators, k.worker, "POST", "/v1/resolve", `{"ids":[`+strings.Join(crowdIDs(from), ",")+`],"fields":["display_name"]}`)
		if found := strings.Count(string(a.body), "Ada Lovelace"); found != crowdBatch {
			k.t.Errorf("%d of %d people are left: %v", found, crowdBatch, a)
		}
	}
}
