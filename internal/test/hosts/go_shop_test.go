//go:build linux

package hosts

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"cloakroom/internal/test/ports"
)

// goShopUse calls the functions of go.md as the shop's routes would, at the node of the page.
const goShopUse = `package shop

import (
	"database/sql"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5"

	"cloakroom"
	"cloakroom/client"
)

func TestTheShop(t *testing.T) {
	ctx := t.Context()
	want := func(err, target error) {
		t.Helper()
		if !errors.Is(err, target) {
			t.Errorf("got %v, want %v", err, target)
		}
	}
	db, _ := sql.Open("pgx", "")
	people, err := Connect()
	want(err, nil)
	s, known := &Shop{db, people}, []string{os.Getenv("OBJECTED"), os.Getenv("RESTRICTED"), os.Getenv("LEAVING")}
	_, err = db.Exec(Tables + fmt.Sprintf("; INSERT INTO users VALUES ('%s', 'n', 'tomorrow'), ('%s', 'i', 'today'), ('%s', 'm', 'yesterday')", known[0], known[1], known[2]))
	want(err, nil)
	if got, err := s.Newest(ctx); !slices.Equal(got, []string{"Nora Berg", "Customer " + known[1][:4], "Customer " + known[2][:4]}) {
		t.Errorf("got %q, %v", got, err)
	}
	for email, target := range map[string]error{"Nora@example.org": nil, "ivo@example.org": sql.ErrNoRows, "mia@example.org": sql.ErrNoRows, "": sql.ErrNoRows, "no address": sql.ErrNoRows} {
		_, _, err := s.Account(ctx, email)
		want(err, target)
	}
	if got, err := s.Search(ctx, "berg"); !slices.Equal(got, []string{"Nora Berg"}) {
		t.Errorf("got %q, %v", got, err)
	}
	for text, target := range map[string]error{"v": client.ErrTooShort, "": client.ErrTooShort, " ": client.ErrTooShort, "--": client.ErrTooShort, "nobody": nil} {
		_, err = s.Search(ctx, text)
		want(err, target)
	}

	for i := range 300 {
		var clicks sync.WaitGroup
		key := NewFormKey()
		for range 2 {
			clicks.Go(func() {
				_, err := s.SignUp(ctx, key, "Visitor", fmt.Sprint("v", i, "@example.org"), "h")
				want(err, nil)
			})
		}
		clicks.Wait()
	}
	for i := range 20 {
		var forms sync.WaitGroup
		var errs [2]error
		for k := range errs {
			forms.Go(func() { _, errs[k] = s.SignUp(ctx, NewFormKey(), "Rival", fmt.Sprint("r", i, "@example.org"), "h") })
		}
		forms.Wait()
		want(errors.Join(errs[:]...), cloakroom.ErrValueTaken)
		_, _, err := s.Account(ctx, fmt.Sprint("r", i, "@example.org"))
		want(err, nil)
	}
	rows := 0
	if want(db.QueryRow("SELECT count(*) FROM users").Scan(&rows), nil); rows != 323 {
		t.Errorf("got %d rows, want 323", rows)
	}

	key := NewFormKey()
	for email, target := range map[string]error{"nora@example.org": cloakroom.ErrValueTaken, "ivo@example.org": cloakroom.ErrValueTaken, "typo": cloakroom.ErrSchema} {
		_, err = s.SignUp(ctx, key, "Ada", email, "h")
		want(err, target)
	}
	for _, form := range []string{NewFormKey(), key} {
		if _, err = s.SignUp(ctx, form, "Ada", "ada@example.org", "\x00"); err == nil { // PostgreSQL refuses the row
			t.Error("a failed commit has passed")
		}
	}
	ada, err := s.SignUp(ctx, key, "Ada", "ada@example.org", "h")
	want(err, nil)
	want(s.Edit(ctx, ada, "Ada L.", "nora@example.org"), cloakroom.ErrValueTaken)
	want(s.Edit(ctx, ada, "Ada L.", "ada@example.org"), nil)
	want(s.ClaimRecent(ctx), nil)

	conn, err := pgx.Connect(ctx, "")
	want(err, nil)
	var back cloakroom.Pseudonym
	if want(conn.QueryRow(ctx, "SELECT pseudonym FROM users WHERE pseudonym = $1", ada).Scan(&back), nil); back != ada {
		t.Error("pgx returns another pseudonym")
	}
	want(s.Delete(ctx, ada), nil)
	if again, err := s.SignUp(ctx, key, "Ada", "ada@example.org", "h"); err == nil && again == ada {
		t.Error("an old form has brought a deleted account back")
	}
}
`

// The guide is entered as written. Only the ports differ, and the client comes from the checkout.
func TestClientsGoShop(t *testing.T) {
	needsClients(t)
	t.Parallel()
	addrs, err := ports.Free(4)
	must(t, err)
	checkout, err := filepath.Abs("../../..")
	must(t, err)
	r := &guideReader{folder: t.TempDir(), env: append(startPostgres(t, addrs[3]), "PATH="+filepath.Dir(program(t, ""))+":"+os.Getenv("PATH"), "GOWORK=off",
		"GOFLAGS=-vet=off "+os.Getenv("GOFLAGS"))} // vet would compile everything again
	r.local = strings.NewReplacer("127.0.0.1:8200", addrs[0], "$ tar -xf ../cloakroom/dist/cloakroom_*_go-client.tar.gz\n", "$ cat '"+checkout+"'/go.sum '"+checkout+"'/bench/go.sum >go.sum\n",
		"=./cloakroom-client", "='"+checkout+"'")
	r.save(t, "state", "")
	_, entries := r.saveFiles(t, "use/go.md")
	r.save(t, "use_test.go", goShopUse)
	up := r.command("bash", "-c", "RUNTIME_DIRECTORY=$PWD exec "+entries[0]+" --memory-lock off --listen "+addrs[0])
	p := start(t, up)
	p.AwaitLine(t, "In the same folder", defaultTimeout)
	r.env = append(r.env, addCustomers(t, r.folder, addrs[0], addrs[1]).Env()...)
	for _, entry := range entries[1:] {
		command, _ := splitEntry(entry)
		if stdout, stderr, code := run(t.Context(), r.command("bash", "-c", command)); code != 0 {
			t.Fatalf("$ %s\n%s%s", command, stdout, stderr)
		}
	}
	must(t, p.Stop(defaultTimeout))
}
