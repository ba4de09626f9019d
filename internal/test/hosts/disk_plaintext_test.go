//go:build linux

package hosts

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf16"

	"cloakroom/internal/test/server"
)

// secretEncodings holds the forms in which a secret could appear in a file.
type secretEncodings struct {
	what  string
	forms map[string][]byte
}

// newSecretEncodings returns the forms of a text: unchanged, in upper case and in lower case, as UTF-8
// and UTF-16, and each of those raw, in hex and in base64.
func newSecretEncodings(what, text string) secretEncodings {
	l := secretEncodings{what, map[string][]byte{}}
	for by, text := range map[string]string{"as it is": text, "in upper case": strings.ToUpper(text), "in lower case": strings.ToLower(text)} {
		units := utf16.Encode([]rune(text))
		little, big := make([]byte, 2*len(units)), make([]byte, 2*len(units))
		for i, u := range units {
			binary.LittleEndian.PutUint16(little[2*i:], u)
			binary.BigEndian.PutUint16(big[2*i:], u)
		}
		l.add(by, []byte(text))
		l.add(by+", UTF-16 little endian", little)
		l.add(by+", UTF-16 big endian", big)
	}
	return l
}

// add adds raw, its hex, and its base64 at every alignment.
func (l *secretEncodings) add(by string, raw []byte) {
	l.forms[by] = raw
	l.forms[by+", hex"] = hex.AppendEncode(nil, raw)
	l.forms[by+", upper hex"] = bytes.ToUpper(hex.AppendEncode(nil, raw))
	for before := range 3 {
		for kind, to := range map[string]*base64.Encoding{"base64": base64.RawStdEncoding, "base64url": base64.RawURLEncoding} {
			whole := raw[:len(raw)-(len(raw)+before)%3] // the last character depends on what follows
			text := to.EncodeToString(append(make([]byte, before), whole...))
			l.forms[fmt.Sprintf("%s, %s after %d bytes", by, kind, before)] = []byte(text[(8*before+5)/6:])
		}
	}
}

// findIn returns the form in which content contains the secret, or "".
func (l *secretEncodings) findIn(content []byte) string {
	for by, form := range l.forms {
		if bytes.Contains(content, form) {
			return by
		}
	}
	return ""
}

// depositPerson deposits a person, and returns the secrets that no disk may contain: the values and
// the pseudonym.
func (f *Fleet) depositPerson(t *testing.T, n *Node, token, name string) (id string, secrets []secretEncodings) {
	t.Helper()
	client := f.Client()
	defer client.CloseIdleConnections()
	a := n.sendWithRetry(client, token, "POST", "/v1/subjects", fmt.Sprintf(`{"fields":{"display_name":%q,"shoe_size_abroad":%q}}`, name, "forty two "+name))
	var d struct{ ID string }
	if err := json.Unmarshal(a.body, &d); err != nil || d.ID == "" {
		t.Fatalf("deposit: code %d", a.code)
	}
	pseudonym := newSecretEncodings("a pseudonym", d.ID)
	raw, err := hex.DecodeString(strings.ReplaceAll(d.ID, "-", ""))
	if err != nil {
		t.Fatal("the pseudonym is no UUID")
	}
	pseudonym.add("16 bytes", raw)
	return d.ID, []secretEncodings{newSecretEncodings("a name", name), pseudonym}
}

// No disk contains a name, pseudonym, token or field in any encoding, after deposits, erasures,
// snapshots, changes of settings and schema, and a restart. Only the audit log names the requested
// fields and the caller.
func TestNoPlaintextOnDisk(t *testing.T) {
	t.Parallel() // most of the time it waits
	seed := rand.Uint64()
	t.Logf("seed %d", seed)
	rng := rand.New(rand.NewPCG(seed, 1))
	f := newFleet(t, nil)
	f.Mode = "none" // a later change of the mode writes the state out as a snapshot
	n1 := f.BootstrapThree()
	token := f.Principal(n1, "clerk", "--action", "deposit,update,read,resolve,erase,schema-read,schema-write", "--all-fields")
	f.addField(t, n1, token, "shoe_size_abroad")
	field := newSecretEncodings("a field", "shoe_size_abroad")
	secrets := []secretEncodings{newSecretEncodings("a token", token)}
	for _, role := range []string{"operator", "access", "auditor"} {
		text := readText(t, f.token(role))
		secrets = append(secrets, newSecretEncodings("the token "+role, strings.TrimSpace(text)))
	}
	client := f.Client()
	defer client.CloseIdleConnections()
	people := func(at *Node) {
		for i := range 4 {
			id, theirs := f.depositPerson(t, at, token, fmt.Sprintf("Quirina Ravenscroft %08x", rng.Uint32()))
			secrets = append(secrets, theirs...)
			if i%2 == 0 {
				if a := at.sendWithRetry(client, token, "DELETE", "/v1/subjects/"+id, ""); a.code != 200 {
					t.Fatalf("erase: code %d", a.code)
				}
			}
		}
	}
	people(n1)
	n1.Do("operator", "settings", "set", "recovery.mode", "continuous")
	f.awaitSnapshots(t)
	people(f.Node("n2"))
	f.AwaitSettled(3, time.Minute)
	f.Node("n3").Process().Kill()
	people(n1)
	f.Node("n3").Run("")
	people(f.Node("n3"))
	f.AwaitSettled(3, time.Minute)
	files := 0
	for _, name := range f.Names() {
		for path, file := range server.ReadFiles(t, os.DirFS(f.Node(name).Data())) {
			files++
			content := bytes.TrimRight(file.Data, "\x00")
			audit := strings.HasPrefix(filepath.Base(path), "audit.log") // also the copy of another node's log
			for _, s := range append(slices.Clone(secrets), field) {
				if how := s.findIn(content); how != "" && (!audit || s.what != field.what) {
					t.Errorf("%s of %s holds %s, %s", filepath.Base(path), name, s.what, how)
				}
			}
			if filepath.Base(path) == "audit.log" && field.findIn(content) == "" {
				t.Errorf("the audit log of %s names no field: the test finds nothing", name)
			}
		}
	}
	t.Logf("%d files, %d secrets in %d forms each", files, len(secrets)+1, len(field.forms))
}

// addField adds a field to the schema.
func (f *Fleet) addField(t *testing.T, n *Node, token, name string) {
	t.Helper()
	client := f.Client()
	defer client.CloseIdleConnections()
	var schema struct {
		Epoch  int              `json:"epoch"`
		Fields []map[string]any `json:"fields"`
	}
	if a := n.sendWithRetry(client, token, "GET", "/v1/schema", ""); json.Unmarshal(a.body, &schema) != nil {
		t.Fatal(a)
	}
	schema.Fields = append(schema.Fields, map[string]any{"name": name, "type": "text", "purposes": []string{"display"}, "max_retention": "8760h"})
	body, err := json.Marshal(schema)
	must(t, err)
	if a := n.send(client, token, "PUT", "/v1/schema", string(body)); a.code != 200 {
		t.Fatal(a)
	}
}

// awaitSnapshots waits until every node has written snapshots of its shards.
func (f *Fleet) awaitSnapshots(t *testing.T) {
	t.Helper()
	Await(t, time.Minute, func() error {
		for _, name := range f.Names() {
			if snaps, err := filepath.Glob(filepath.Join(f.Node(name).Data(), "shards", "*", "*.snap")); err != nil || len(snaps) < f.Shards {
				return fmt.Errorf("%s has the snapshots of %d shards: %v", name, len(snaps), err)
			}
		}
		return nil
	})
}

// sendWithRetry repeats a request while it is unavailable or its outcome is unknown, as happens just
// after a leader is killed.
func (n *Node) sendWithRetry(client *http.Client, token, method, path, body string) (a response) {
	n.fleet.t.Helper()
	Await(n.fleet.t, time.Minute, func() error {
		if a = n.send(client, token, method, path, body); a.code == 503 || a.code == 504 {
			return fmt.Errorf("code %d", a.code)
		}
		return nil
	})
	return a
}
