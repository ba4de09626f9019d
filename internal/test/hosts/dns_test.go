//go:build linux

package hosts

import (
	"bytes"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"
)

// dnsServer is a name server that looks only at a name's first label, such as NODE in NODE.pods.test.
type dnsServer struct {
	mu      sync.Mutex
	records map[string][]string
	asked   map[string]int // since the record was set
	broken  bool
}

// newDNSServer starts a name server, and makes it the only one of a fleet's processes.
func newDNSServer(t *testing.T, network *Network, f *Fleet) *dnsServer {
	host := network.Host("dns")
	var conn net.PacketConn
	must(t, host.inside(func() (err error) { conn, err = net.ListenPacket("udp", host.IP+":53"); return err }))
	network.resolver = filepath.Join(f.Dir, "resolv.conf")
	must(t, os.WriteFile(network.resolver, []byte("nameserver "+host.IP+"\nsearch .\n"), 0o644))
	return serveDNS(t, conn)
}

// serveDNS answers the questions that arrive at conn, until the test ends.
func serveDNS(t *testing.T, conn net.PacketConn) *dnsServer {
	z := &dnsServer{records: map[string][]string{}, asked: map[string]int{}}
	var serving sync.WaitGroup
	serving.Go(func() { // ends with conn
		for query := make([]byte, 1500); ; {
			n, from, err := conn.ReadFrom(query)
			if err != nil {
				return
			}
			conn.WriteTo(z.answer(query[:n]), from)
		}
	})
	t.Cleanup(func() { conn.Close(); serving.Wait() })
	return z
}

// answer replies to a question for A or AAAA records.
func (z *dnsServer) answer(query []byte) []byte {
	const header, typeA, serverFailure, noSuchName = 12, 1, 2, 3
	end := header + bytes.IndexByte(query[header:], 0) + 5
	node, kind := string(query[header+1:][:query[header]]), query[end-3]
	reply := append([]byte{query[0], query[1], 0x85, 0x80, 0, 1, 0, 0, 0, 0, 0, 0}, query[header:end]...)
	z.mu.Lock()
	defer z.mu.Unlock()
	z.asked[node]++
	if z.broken {
		reply[3] |= serverFailure
		return reply
	}
	if len(z.records[node]) == 0 {
		reply[3] |= noSuchName
	}
	for _, text := range z.records[node] {
		if ip := netip.MustParseAddr(text); ip.Is4() == (kind == typeA) {
			reply = append(append(reply, 0xc0, header, 0, kind, 0, 1, 0, 0, 0, 30, 0, byte(ip.BitLen()/8)), ip.AsSlice()...)
			reply[7]++
		}
	}
	return reply
}

func (z *dnsServer) set(node string, ips ...string) {
	z.mu.Lock()
	defer z.mu.Unlock()
	z.records[node], z.asked[node] = ips, 0
}

func (z *dnsServer) fail(broken bool) {
	z.mu.Lock()
	defer z.mu.Unlock()
	z.broken = broken
}

// awaitLookups waits until nodes have got the present answer for a name several times.
// STALE=30s makes that last as long.
func (z *dnsServer) awaitLookups(t *testing.T, node string) {
	t.Helper()
	z.mu.Lock()
	z.asked[node] = 0
	z.mu.Unlock()
	stale, _ := time.ParseDuration(os.Getenv("STALE"))
	begun := time.Now()
	Await(t, defaultTimeout+stale, func() error {
		z.mu.Lock()
		defer z.mu.Unlock()
		if z.asked[node] < 8 || time.Since(begun) < stale {
			return fmt.Errorf("%s was looked up %d times", node, z.asked[node])
		}
		return nil
	})
}

// editConfig replaces a text in the node's configuration file.
func (n *Node) editConfig(old, text string) {
	n.fleet.t.Helper()
	file := strings.Replace(readText(n.fleet.t, n.Config()), old, text, 1)
	must(n.fleet.t, os.WriteFile(n.Config(), []byte(file), 0o600))
}

// unseal unseals a node of a cluster that has one share.
func (n *Node) unseal() {
	f := n.fleet
	f.t.Helper()
	n.Process().AwaitLine(f.t, "stage=sealed", defaultTimeout)
	f.write("share", f.Shares[0])
	f.Do("unseal", "--share-file", f.token("share"), "--addr", n.Place.Address(Operator))
}

// Nodes advertise names, and get another IP address at every start, as pods do.
func TestNodesReconnectByDNSNameAfterTheirIPAddressesChange(t *testing.T) {
	t.Parallel()
	network := NewNetwork(t)
	f := newFleet(t, network)
	f.Shards = 2
	z, names, has := newDNSServer(t, network, f), []string{"n1", "n2", "n3"}, map[string]string{}
	move := func(name, ip string) {
		ns, flags := network.Host(name).ns, []string{ip + "/16", "dev", "eth0"}
		if strings.Contains(ip, ":") {
			flags = []string{ip + "/64", "dev", "eth0", "nodad"}
		}
		if has[name] != "" {
			network.ip("-n", ns, "addr", "del", has[name], "dev", "eth0")
		}
		network.ip(append([]string{"-n", ns, "addr", "add"}, flags...)...)
		for _, other := range names { // as after a gratuitous ARP
			network.ip("-n", network.Host(other).ns, "neigh", "flush", "all")
		}
		has[name] = flags[0]
	}
	for i, name := range names {
		n := f.Node(name)
		n.editConfig(n.Place.Address(Cluster), `[::]:8202", advertise: "`+name+".pods.test:8202")
		move(name, fmt.Sprint("10.78.0.", i+1))
	}
	settle := func(after string) {
		t.Helper()
		begun := time.Now()
		for _, name := range names {
			f.Node(name).Process().AwaitLine(t, readyLine, defaultTimeout)
		}
		f.AwaitSettled(3, defaultTimeout)
		t.Logf("%s: settled %v after the names were right", after, time.Since(begun))
	}
	n1, n2, n3 := f.Bootstrap("n1"), f.Node("n2"), f.Node("n3") // no name resolves yet
	n2.Start(f.JoinToken(n1, "n2"))
	n3.Start(f.JoinToken(n1, "n3"))
	z.awaitLookups(t, "n1")
	z.set("n1", "10.78.0.1")
	n2.Process().AwaitLine(t, "the name does not resolve", defaultTimeout)
	z.set("n2", "10.78.0.2")
	z.set("n3", "10.78.0.3")
	settle("the first start")
	load := f.StartLoad(f.Principal(n1, "worker", workerGrant...), 2, 20*time.Millisecond, f.Serving)
	load.awaitRequests(t, 50)
	tally := load.Stop()

	move("n2", "10.78.0.12") // before the kill, so that peers see no connection close
	n2.Process().Kill()
	n2.Start("")
	z.awaitLookups(t, "n2")
	z.set("n2", "10.78.0.1")
	n2.Process().AwaitLine(t, "at its registered address", defaultTimeout)
	z.awaitLookups(t, "n2")
	z.set("n2", "10.78.0.2", "10.78.0.12")
	settle("the old address, a member's, then old and new")

	n2.Process().Kill()
	z.set("n2")
	n1.follow("if the name is wrong, correct cluster.advertise", func(string) { z.set("n2", "10.78.0.12"); n2.Run("") })
	z.fail(true)
	Await(t, defaultTimeout, func() error { // it dials every node anew
		if _, stderr, code := n1.As("operator", "nodes", "safe-to-stop", "n1"); code != 0 {
			return fmt.Errorf("without a name server: %s", stderr)
		}
		return nil
	})
	z.fail(false)

	for _, ips := range [][]string{{"10.78.0.12", "10.78.0.3", "10.78.0.1"}, {"fd78::1", "fd78::2", "fd78::3"}} {
		for _, name := range names {
			f.Node(name).Process().Kill()
		}
		for i, name := range names {
			move(name, ips[i])
		}
		for _, name := range names {
			f.Node(name).Start("")
		}
		n1.unseal()
		z.awaitLookups(t, "n1")
		for i, name := range names {
			z.set(name, ips[i])
		}
		settle(fmt.Sprint("all move to ", ips))
	}
	report(t, "wrong", append(tally.Wrong, load.Verify()...))
}
