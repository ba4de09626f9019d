package node_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"cloakroom"
	"cloakroom/cluster/disk"
	"cloakroom/internal/actions"
	"cloakroom/internal/sysapi"
	"cloakroom/node"
	"cloakroom/node/internal/admin"
	"cloakroom/node/operator"
)

// sealable is a cluster whose nodes a test restarts after a seal, as the program does.
type sealable struct {
	*testCluster
	orders map[string]chan []byte
}

// newSealable returns a cluster in which each node has enough share files to unseal itself.
func newSealable(t *testing.T, nodes int, mode string) *sealable {
	s := &sealable{newCluster(t, options{nodes: nodes, disk: mode}), map[string]chan []byte{}}
	for name := range s.configs {
		orders := make(chan []byte, 1)
		s.orders[name] = orders
		s.kill(name)
		s.reconfigure(name, func(cfg *node.Config) {
			cfg.ShareFiles, cfg.AuditFile = s.shareFiles(), filepath.Join(cfg.Folder, "audit.log")
			cfg.Restart = func(order []byte) { orders <- order }
		})
	}
	for name := range s.configs {
		s.start(name)
	}
	s.waitAllReady()
	return s
}

// seal orders a seal at a node with the token of a principal.
func (s *sealable) seal(at, principal string, destroyData bool) (*sysapi.Seal, error) {
	seals := admin.Seals{Authorizer: s.nodes[at].node.Operators().Authorizer}
	call := operator.Call{Any: []actions.Action{actions.Operate, actions.Custody}}
	var err error
	for _, token := range s.made.Tokens {
		if token.Principal == principal {
			call.Caller, err = seals.Authenticate([]byte(secretText(token.Token)), "")
		}
	}
	if err == nil {
		err = seals.Allow(&call)
	}
	if err != nil {
		return nil, err
	}
	ctx, answered := context.WithCancel(s.t.Context())
	defer answered()
	return seals.Seal(ctx, call.Caller, destroyData)
}

// awaitWiped waits until a seal has stopped the node, and passes the order to its next start.
func (s *sealable) awaitWiped(name string) {
	s.t.Helper()
	await(s.t, name+" has wiped its keys", func() bool { return len(s.orders[name]) > 0 })
	s.kill(name)
	s.reconfigure(name, func(cfg *node.Config) { cfg.SealOrder = <-s.orders[name] })
}

// wantSealed checks that a node has asked for the keys that often, and is still sealed.
func (s *sealable) wantSealed(name string, asked int) {
	s.t.Helper()
	i := s.nodes[name]
	await(s.t, name+" keeps asking", func() bool {
		return i.node.Stage() > node.Sealed || strings.Count(i.logs.String(), "no keys yet") >= asked
	})
	if i.node.Stage() != node.Sealed {
		s.t.Fatalf("%s is %s:\n%s", name, i.node.Stage(), i.logs)
	}
}

// statesOf prints the nodes of a seal, without the ages of their answers.
func statesOf(seal *sysapi.Seal) string {
	if seal == nil {
		return ""
	}
	for i := range seal.Nodes {
		seal.Nodes[i].AgeMillis = 0
	}
	return fmt.Sprint(seal.Nodes)
}

func TestASealHoldsUntilCustodiansUnseal(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newSealable(t, 3, "continuous")
		path := func(name, file string) string { return filepath.Join(s.configs[name].Folder, file) }
		unwritable := path("n2", "seal.json"+disk.TempSuffix)
		if err := os.MkdirAll(filepath.Join(unwritable, "x"), 0o700); err != nil {
			t.Fatal(err)
		}
		s.kill("n3")
		if _, err := s.seal("n1", "auditor", false); !errors.Is(err, cloakroom.ErrDenied) {
			t.Fatalf("the seal of an auditor: %v", err)
		}
		if got, err := s.seal("n1", "operator", false); err != nil || !got.Nodes[0].Sealed || got.Nodes[1].Stored || got.Nodes[2].Sealed {
			t.Fatalf("got %+v, %v; want n2 without the order on its disk, and n3 not sealed", got, err)
		}
		s.awaitWiped("n1")
		s.start("n1")
		s.awaitWiped("n2")
		s.start("n2")
		await(t, "n1 knows the state of each node", func() bool {
			got := s.nodes["n1"].node.Operators().Public().Seal
			return statesOf(got) == "[{n1 true true  0} {n2 true false  0} {n3 false false it did not answer 0}]"
		})
		s.wantSealed("n2", 3)
		if err := os.RemoveAll(unwritable); err != nil {
			t.Fatal(err)
		}

		// n3 has missed the order and unseals itself. It gives the keys to no other node, and is then sealed too.
		s.kill("n1", "n2")
		s.start("n3").waitStage(node.Starting)
		s.start("n1")
		s.start("n2")
		s.awaitWiped("n3")
		s.start("n3")
		for name := range s.nodes {
			s.wantSealed(name, 3)
			if log, err := os.ReadFile(path(name, "audit.log")); bytes.Count(log, []byte(`"action":"seal"`)) != 1 {
				t.Errorf("the audit log of %s lacks the seal: %v\n%s", name, err, log)
			}
		}

		// One unseal opens all nodes. n3 comes later with the old order, which seals nobody.
		n3Is := func(state string) func() bool {
			return func() bool {
				return strings.Contains(statesOf(s.nodes["n1"].node.Operators().Public().Seal), "{n3 "+state)
			}
		}
		await(t, "n3 counts as sealed", n3Is("true"))
		s.kill("n3")
		await(t, "a silent node no longer counts as sealed", n3Is("false"))
		s.unseal(s.nodes["n2"])
		s.waitAllReady()
		s.start("n3").waitReady()
		s.waitSettled()

		// The last node seals without a majority. Custodians then unseal a node that has missed this order.
		s.kill("n2", "n3")
		await(t, "n1 has no majority", func() bool { return s.nodes["n1"].node.CheckReady() != nil })
		if _, err := s.seal("n1", "operator", false); err != nil {
			t.Fatal(err)
		}
		s.awaitWiped("n1")
		s.reconfigure("n2", func(cfg *node.Config) { cfg.ShareFiles = nil })
		s.unseal(s.start("n2"))
		s.nodes["n2"].waitStage(node.Starting)
		s.start("n1")
		s.waitAllReady()
	})
}

// A node asks for an order before it uses its share files.
func TestANodeThatWasStoppedLearnsOfTheSeal(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newSealable(t, 2, "continuous")
		s.kill("n1", "n2")
		s.start("n1").waitStage(node.Starting)
		await(t, "n1 takes the order without a directory", func() bool {
			_, err := s.seal("n1", "operator", false)
			return err == nil
		})
		s.awaitWiped("n1")
		s.start("n1").waitStage(node.Sealed)
		late := s.start("n2")
		s.awaitWiped("n2")
		if strings.Contains(late.logs.String(), "unsealed by") {
			t.Errorf("n2 has unsealed itself:\n%s", late.logs)
		}
	})
}

func TestASealWithoutDataOnDiskNeedsConsent(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newSealable(t, 1, "none")
		if _, err := s.seal("n1", "operator", false); err == nil || !strings.Contains(err.Error(), "--destroy-data") || s.nodes["n1"].node.CheckReady() != nil {
			t.Fatalf("got %v", err)
		}
		if _, err := s.seal("n1", "operator", true); err != nil {
			t.Fatal(err)
		}
		s.awaitWiped("n1")
		s.reconfigure("n1", func(cfg *node.Config) { cfg.SealOrder = nil })
		if err := os.WriteFile(filepath.Join(s.configs["n1"].Folder, "seal.json"), []byte("{"), 0o600); err != nil {
			t.Fatal(err)
		}
		i := s.start("n1")
		i.waitLog("this node waits")
		s.unseal(i).waitReady()
		s.kill("n1")
		s.start("n1").waitReady() // share files count again
	})
}

// script returns a command that runs a shell script.
func script(t *testing.T, text string) string {
	t.Helper()
	return "sh " + shareFiles(t, text)[0]
}

func TestShareCommandsUnsealANodeAndTheirFailuresLeakNoShare(t *testing.T) {
	t.Parallel()
	init := initConfig(t)
	init.Shards, init.Shares, init.Threshold = 1, 3, 2
	made, cfg := mustInit(t, init), folderConfig(t, init.Name, init.Folder)
	share := func(i int) string { return secretText(made.Shares[i]) }
	foreign, ran := secretText(mustInit(t, initConfig(t)).Shares[0]), filepath.Join(t.TempDir(), "ran")
	cfg.ShareCommands = []string{"touch " + ran}
	c := openNode(t, cfg).runInBackground()
	c.waitReady()
	c.close()
	if _, err := os.Stat(ran); err == nil {
		t.Error("a node that needs no unseal has run its command")
	}

	for want, command := range map[string]string{
		"exit status 3": script(t, "echo "+share(0)+"; echo "+share(0)+" >&2; exit 3"),
		"status 4, and printed: (IncorrectKeyException) [hidden] for cloakroom-share-1.[hidden]": script(t, `echo "(IncorrectKeyException) $1 for `+share(0)+`" >&2; set -x; true rubbish; exit 4`) + " rubbish",
		"y y [hidden] the end":   script(t, "(yes | head -c 200000; printf %s "+share(0)+" | base64 -w0 | tr -d =; echo ' the end') >&2; exit 1"),
		"did not print a share":  "echo rubbish-" + share(0),
		"another cluster":        "echo " + foreign,
		"it is empty":            "true",
		"much more than a share": "yes " + share(0),
		"not found":              share(0),
		"no such file":           "/missing/" + share(0),
		"no program":             " ",
	} {
		cfg.ShareCommands = []string{"echo " + share(1), command}
		faults := cfg.CheckShareCommands(t.Context())
		if text := fmt.Sprint(faults); len(faults) != 1 || !strings.Contains(text, "command 2") || !strings.Contains(text, want) ||
			strings.Contains(text, share(0)[40:60]) || strings.Contains(text, "rubbish") {
			t.Errorf("want one fault with %q and without the output, got %d", want, len(faults))
		}
	}

	// A command that fails runs again. One custodian and one command make an unseal, in either order.
	cfg.ShareCommands = []string{script(t, "echo no device >&2; test -e "+ran+" && echo "+share(0))}
	c = openNode(t, cfg).runInBackground()
	await(t, "the status names the fault", func() bool {
		return c.node.Stage() == node.Sealed && c.node.Operators().Public().ShareCommands == "share command 1: it failed: exit status 1, and the node's log has what it printed"
	})
	if _, err := c.node.Membership().Unseal(t.Context(), []byte(share(2))); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(ran, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	c.waitReady()
	if log := c.logs.String(); strings.Count(log, "a share command has failed") != 1 || !strings.Contains(log, "printed: no device") {
		t.Errorf("want the fault once in the log:\n%s", log)
	}
	c.close()

	// Custodians unseal a node whose command hangs.
	cfg.ShareCommands = []string{script(t, "sleep 600; true")}
	c = openNode(t, cfg).runInBackground()
	await(t, "the status names the command", func() bool {
		return c.node.Stage() == node.Sealed && strings.Contains(c.node.Operators().Public().ShareCommands, "has not answered")
	})
	for i := range 2 {
		if _, err := c.node.Membership().Unseal(t.Context(), []byte(share(i))); err != nil {
			t.Fatal(err)
		}
	}
	c.waitReady()
	c.close()

	cfg.ShareFiles, cfg.ShareCommands = shareFiles(t, share(0)), []string{"echo " + share(0), "echo " + share(2)}
	openNode(t, cfg).runInBackground().waitReady()
}
