//go:build linux

package hosts

import (
	"bytes"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

// restart starts the only node of a cluster, and unseals it.
func (n *Node) restart() {
	n.fleet.t.Helper()
	n.Start("")
	n.unseal()
}

func TestAdviceToANodeThatDoesNotStart(t *testing.T) {
	t.Parallel()
	f := newFleet(t, nil)
	n1 := f.startCluster(1, "n1")

	first := n1.Process()
	n1.Start("")
	n1.followExit("wait until it has exited", func() { must(t, first.Stop(defaultTimeout)); n1.restart() })

	n1.stop()
	must(t, os.Rename(n1.Data(), n1.Data()+".unmounted"))
	n1.Start("")
	n1.followExit("see that its disk is mounted, and start it again. Only a node", func() {
		must(t, os.Rename(n1.Data()+".unmounted", n1.Data()))
		n1.restart()
	})

	n1.stop()
	taken, err := net.Listen("tcp", n1.Place.Address(API))
	must(t, err)
	defer taken.Close()
	n1.Start("")
	n1.followExit("name another address in the configuration file", func() {
		n1.editConfig(taken.Addr().String(), Loopback(t).Address(API))
		n1.restart()
	})

	n1.stop()
	f.write("torn", f.Shares[0][:len(f.Shares[0])/2])
	n1.startWith("--share-file", f.token("torn"))
	n1.followExit("Correct the file, or start the node without that --share-file", func() {
		f.write("torn", f.Shares[0])
		n1.startWith("--share-file", f.token("torn"))
	})

	n1.stop()
	n1.editConfig("name: n1", "name: other")
	n1.Start("")
	n1.followExit("name it so, or give this node another folder", func() { n1.editConfig("name: other", "name: n1"); n1.restart() })

	n2, token := f.Node("n2"), filepath.Join(f.Dir, "join.token")
	n2.Start(token)
	n2.followExit("A new node needs a token in that file", func() {
		n1.Do("operator", "join-token", "create", "--out", token)
		n2.Start(token)
	})
}

func TestAdviceForOneNode(t *testing.T) {
	t.Parallel()
	f := slowFleet(t)
	f.Mode = "none"
	n1 := f.startCluster(1, "n1")
	served := f.depositPeople(n1, 3)
	n1.follow("only if people may be stored on disks, see docs/operate/upgrade.md", func(string) {
		n1.Do("operator", "settings", "set", "recovery.mode", "continuous")
		n1.awaitOutput("there is no way back from logs on disk", "settings", "show")
		f.Mode = "continuous"
		n1.Configure("")
	})

	must(t, os.Chmod(n1.Data(), 0o755))
	n1.follow("run `chmod ", func(action string) { must(t, n1.shell(strings.Split(action, "`")[1]).Run()) })

	n1.stop()
	n1.editConfig("api: { ", "api: { linger: 1m, ")
	n1.follow("start the node, or name another operator port", func(string) { n1.Start("") })
	n1.follow("custodians must run `cloakroom unseal`", func(string) { n1.unseal() })
	served(n1)

	n1.Process().Signal(syscall.SIGTERM) // it keeps running for the connection that served left open
	n1.follow("start it again when it has ended", func(string) {
		f.operators.CloseIdleConnections()
		n1.Process().AwaitEnd(t, defaultTimeout)
		n1.restart()
	})
	n1.awaitHealthy()

	n2 := f.Node("n2")
	n2.startWith("--wait")
	n1.followToStop("n1", "A cluster needs three nodes to go on without one", func() {
		n1.follow("join nodes until there are three", func(string) {
			n2.follow("run `cloakroom node join` there", func(string) {
				f.Do("node", "join", "--config", n2.Config(), "--join-token-file", f.JoinToken(n1, "n2"))
			})
			f.Join(n1, "n3")
		})
	})
}

// writeCertificate gives the node's API a certificate of its own that lasts that many more days.
func (n *Node) writeCertificate(days int) {
	t := n.fleet.t
	public, key, err := ed25519.GenerateKey(nil)
	must(t, err)
	template := &x509.Certificate{NotBefore: time.Now().AddDate(0, 0, days-90), NotAfter: time.Now().AddDate(0, 0, days)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, public, key)
	must(t, err)
	private, err := x509.MarshalPKCS8PrivateKey(key)
	must(t, err)
	must(t, os.WriteFile(filepath.Join(n.home, "api.key"), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private}), 0o600))
	must(t, os.WriteFile(filepath.Join(n.home, "api.crt"), pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), 0o600))
}

func TestAdviceForANodeThatJoins(t *testing.T) {
	t.Parallel()
	f := slowFleet(t)
	n1 := f.startCluster(1, "n1")
	n2, token := f.Node("n2"), f.JoinToken(n1, "n2")
	n2.writeCertificate(2)
	n2.editConfig("api: { ", "api: { tls: { cert: api.crt, key: api.key }, ")
	n1.stop()
	n2.Start(token)
	n2.follow("start that node; if it runs", func(string) { n1.restart() })
	n1.follow("replace the file", func(string) { n2.writeCertificate(80) })
	n1.awaitHealthy()
}

func TestAdviceForDamagedFiles(t *testing.T) {
	t.Parallel()
	f := slowFleet(t)
	n1 := f.startCluster(1, "n1")
	n1.stop()
	backup := n1.backUp()
	n1.restart()
	served := f.depositPeople(n1, 3)
	cut := func(file string) { must(t, os.Truncate(filepath.Join(n1.Data(), file), 40)) }
	putBack := func(file string) { must(t, exec.Command("cp", filepath.Join(backup, file), n1.Data()).Run()) }
	for _, file := range []string{"node.key", "node.crt"} {
		n1.Process().Kill()
		cut(file)
		n1.Start("")
		n1.followExit("Copy node.key or node.crt from a backup of this node", func() { putBack(file); n1.restart() })
		served(n1)
	}
	n1.Process().Kill()
	cut("keyring.age")
	n1.Start("")
	n1.awaitOutput("copy keyring.age from a backup", "unseal", "--share-file", f.token("share"))
	putBack("keyring.age")
	n1.unseal()
	n1.awaitHealthy()
	served(n1)

	n1.stop()
	backup = n1.backUp()
	cut("node.json")
	n1.Start("")
	n1.followExit("if this is the only node, start from a whole backup", func() {
		must(t, os.Rename(n1.Data(), n1.Data()+".damaged"))
		must(t, exec.Command("cp", "-a", backup, n1.Data()).Run())
		n1.restart()
	})
	served(n1)

	n1.Process().Kill()
	putBack("node.json") // against the advice
	n1.restart()
	n1.follow("keep its folder, and run `cloakroom recover --from BACKUP`", func(string) { n1.recover("--from", backup) })
	served(n1)
}

// corruptLog flips a bit near the end of the log in that part of a stopped node's folder.
func (n *Node) corruptLog(part string) {
	t := n.fleet.t
	t.Helper()
	files, err := filepath.Glob(filepath.Join(n.Data(), part, "r-????????????????????????????????", "*.seg"))
	must(t, err)
	var longest []byte
	var name string
	for _, file := range files {
		data, err := os.ReadFile(file)
		must(t, err)
		if len(bytes.TrimRight(data, "\x00")) > len(bytes.TrimRight(longest, "\x00")) {
			longest, name = data, file
		}
	}
	longest[len(bytes.TrimRight(longest, "\x00"))/2] ^= 1
	must(t, os.WriteFile(name, longest, 0o600))
}

// The node used to say that a restart was safe, and `recover` made it exit too.
func TestAdviceForTheOnlyNodeWithADamagedDirectory(t *testing.T) {
	t.Parallel()
	f := newFleet(t, nil)
	n1 := f.startCluster(1, "n1")
	served := f.depositPeople(n1, 3)
	acceptLoss := func() {
		n1.follow("restore what you can (docs/operate/recovery.md)", func(action string) { n1.runAdvice(action, "--yes") })
		served(n1)
	}
	n1.stop()
	backup := n1.backUp()
	n1.corruptLog("directory")
	n1.restart()
	n1.followExit("Another start fails in the same way", func() {
		n1.Start("").AwaitLine(t, "stage=sealed", defaultTimeout)
		n1.recover("--from", backup)
	})
	acceptLoss()

	n1.stop()
	backup = n1.backUp()
	must(t, os.RemoveAll(filepath.Join(n1.Data(), "directory")))
	n1.restart()
	n1.follow("keep its folder, and run `cloakroom recover --from BACKUP`", func(string) { n1.recover("--from", backup) })
	acceptLoss()
	n1.follow("do not wipe the disk that ", func(action string) { n1.runAdvice(action) })
}

func TestAdviceForTheOnlyNodeWithADamagedShard(t *testing.T) {
	t.Parallel()
	f := slowFleet(t)
	n1 := f.startCluster(1, "n1")
	served := f.depositPeople(n1, 10)
	n1.stop()
	backup := n1.backUp()
	n1.corruptLog("shards")
	n1.restart()
	n1.follow("with --from if you have a backup", func(string) {
		n1.wantNoFinding("have not caught up", "start the other nodes")
		n1.recover("--from", backup)
	})
	served(n1)
	n1.Do("operator", "shards", "accept-loss", "--yes")

	n1.stop()
	must(t, os.RemoveAll(filepath.Join(n1.Data(), "shards")))
	n1.restart()
	n1.follow("only if it finds no copy anywhere", func(action string) {
		if printed := n1.recover(); !strings.Contains(printed, "no copy was found of shard 0") {
			t.Errorf("recover says:\n%s", printed)
		}
		n1.runAdvice(action, "--yes")
	})
	n1.awaitHealthy()
}
