package node_test

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"cloakroom/cluster"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/disk"
	"cloakroom/cluster/wire"
	"cloakroom/internal/feature"
	"cloakroom/node/folder"
	"cloakroom/node/internal/membership"
)

// askToJoin sends the request of a program that states that level. Programs up to 0.9.0 state none.
func askToJoin(t *testing.T, name string, joinToken []byte, level string) (reply wire.EnterReply) {
	t.Helper()
	token := must[*membership.JoinToken](t)(membership.ParseJoinToken(joinToken))
	_, key, _ := ed25519.GenerateKey(rand.Reader)
	template := &x509.CertificateRequest{Subject: pkix.Name{SerialNumber: level}}
	csr := must[[]byte](t)(x509.CreateCertificateRequest(rand.Reader, template, key))
	request := wire.EnterRequest{Ticket: token.Ticket, Node: name, Address: freePort(t), Certificate: csr}
	client := cluster.AnonymousClient{Addr: token.Addresses[0], Pin: token.Pin, Carrier: network(t), Now: time.Now, Sign: token.Sign}
	body, _, err := client.Ask(t.Context(), request.Append(nil))
	if err != nil || reply.Decode(body) != nil {
		t.Fatalf("no reply: %v", err)
	}
	return reply
}

// Such a program used up its token, got the keys, and stayed a member.
func TestAProgramThatIsTooOldIsRefusedBeforeItUsesItsToken(t *testing.T) {
	for _, test := range []struct {
		cluster      int
		stated, want string // want is empty if the program may join
	}{
		{feature.Floor, "", "at level 10, and this node's program is 0.9.0 or older, which knows no level above 7: install "},
		{feature.Floor, "9", "at level 10, and this node's program knows no level above 9: install "},
		{feature.Floor, "10", ""},
		{directory.Level, fmt.Sprint(directory.Level - 1), fmt.Sprintf("this node's program knows no level above %d: install ", directory.Level-1)},
		{directory.Level, fmt.Sprint(directory.Level + 1), ""},
	} {
		t.Run(fmt.Sprintf("level %d and %q", test.cluster, test.stated), func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				s := newCluster(t, options{disk: "continuous", level: &test.cluster})
				token := s.token()
				reply := askToJoin(t, "n2", token, test.stated)
				_, registered := s.node.DirectoryView().Node("n2")
				if test.want == "" {
					if reply.Verdict != wire.Granted || !registered {
						t.Errorf("got %s: %s", reply.Verdict, reply.Text)
					}
					return
				}
				if !reply.Verdict.Final() || !strings.Contains(reply.Text, test.want) || registered {
					t.Fatalf("got %s: %q, want %q; registered: %t", reply.Verdict, reply.Text, test.want, registered)
				}
				s.run(s.joinerConfig("n2", token)).waitReady()
			})
		})
	}
}

func TestALaggingMemberLetsNoOldProgramJoinAfterTheLevelIsRaised(t *testing.T) {
	if testing.Short() {
		t.Skip("three nodes on disk")
	}
	bubble(t, func(t *testing.T) {
		s := newLaggingCluster(t, options{level: new(directory.Level - 1)})
		token := s.tokenAt("behind")
		await(t, "the slow node has the token", func() bool {
			return s.nodes["behind"].node.DirectoryView().Epoch >= s.node.DirectoryView().Epoch
		})
		s.lag(10 * time.Second)
		s.must(s.node.OrderLevel(t.Context(), directory.Level))
		if reply := askToJoin(t, "n4", token, fmt.Sprint(directory.Level-1)); reply.Verdict == wire.Granted {
			t.Error("the request was granted")
		}
		if _, registered := s.node.DirectoryView().Node("n4"); registered {
			t.Error("the node is registered")
		}
	})
}

func TestAFolderFromANewerReleaseFailsTheStartWithProgramTooOld(t *testing.T) {
	bubble(t, func(t *testing.T) {
		made := initConfig(t)
		mustInit(t, made)
		newer := fmt.Sprintf(`{"format":1,"settings":{"level":%d,"wings":2}}`, directory.Level+1)
		if err := os.WriteFile(filepath.Join(made.Folder, "founding.json"), []byte(newer), 0o600); err != nil {
			t.Fatal(err)
		}
		err := openNode(t, folderConfig(t, made.Name, made.Folder)).runInBackground().waitFailed()
		if !strings.Contains(err.Error(), "this program is too old") {
			t.Errorf("got %v", err)
		}
	})
}

// A marked folder could no longer be rolled back.
func TestALevelRequestFromANonMemberDoesNotRaiseTheFolderFormat(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newCluster(t, options{disk: "continuous", level: new(directory.Level - 1)})
		guest := openStolenPort(t, s.node, "n1", s.cfg.Folder, strings.Repeat("a", 32), nil)
		prepare := (&wire.LevelRequest{Prepare: directory.Level}).Append(nil)
		if _, _, err := guest.CallAt(t.Context(), s.node.ClusterAddr(), uint8(wire.Level), prepare); err != nil {
			t.Fatal(err)
		}
		if got, err := folder.Inspect(disk.OS(), s.cfg.Folder); err != nil || got.Format != folder.Format+directory.Level-1 {
			t.Errorf("got format %d, %v", got.Format, err)
		}
	})
}
