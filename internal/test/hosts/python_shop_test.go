//go:build linux

package hosts

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"cloakroom/internal/test/ports"
)

// pythonShopChecks calls the functions of the page's shop.py for the customers of safeShop, and with a visitor's mistakes.
const pythonShopChecks = `
import re
from concurrent.futures import ThreadPoolExecutor
from os import environ
from unittest import TestCase
from cloakroom import label
import shop

check = TestCase()
same = check.assertEqual
def key(): return re.search('name="key" value="(.*?)"', shop.sign_up_form())[1]
def count(): return len(shop.sql("SELECT * FROM customers"))

nora, ivo, mia = (shop.insert_customer(environ[name]) for name in ("OBJECTED", "RESTRICTED", "LEAVING"))
same(shop.customer_list("e"), f"<li>{label(mia['pseudonym'])}</li><li>{label(ivo['pseudonym'])}</li><li>Nora Berg</li>")
same([shop.find_account(f"{name}@example.org") for name in ("nora", "ivo", "mia", "nobody")], [nora, None, None, None])
same([shop.customer_search(text, "e") for text in ("berg", "quell", "roth", "hopper")], ["<li>Nora Berg</li>", "", "", ""])
same([shop.profile(one) for one in (nora, ivo, mia)], [{"display_name": "Nora Berg", "email": "nora@example.org"}, None, None])
same({shop.customer_search(text, "e") for text in ("", "v", "--")}, {"<li>Please type more.</li>"})
with check.assertLogs() as logs:
    shop.claim_recent()
check.assertIn("2 claimed, 0 value_taken, 1 missing", logs.output[0])

taken = "This address already has an account."
same([shop.sign_up("X", f"{name}@example.org", key()) for name in ("nora", "ivo")], [(None, taken)] * 2)
same(shop.edit(nora, "Nora Berg", "ivo@example.org"), taken)
same(shop.edit(nora, "Nora <Dahl>", "nora@example.org"), None)
check.assertIn("Nora &lt;Dahl&gt;", shop.customer_list("e"))
form = key()
same(shop.sign_up("Bo", "bo", form), (None, "email is not an e-mail address"))
with ThreadPoolExecutor(2) as pool:
    first, second = pool.map(lambda _: shop.sign_up("Bo", "bo@example.org", form), range(2))
same((first, first[1], count()), (second, None, 4))

insert = shop.insert_customer
def lose(pseudonym):
    shop.insert_customer = insert
    shop.sign_up("Winner", "race@example.org", key())
    return insert(pseudonym)
shop.insert_customer = lose
same((shop.sign_up("Loser", "race@example.org", key()), count()), ((None, taken), 5))
same(shop.profile(shop.find_account("race@example.org"))["display_name"], "Winner")

for one in nora, mia:
    shop.delete_account(one)
same(shop.find_account("nora@example.org"), None)
`

// The files of docs/use/python.md run against the node that the page starts.
func TestClientsPythonShop(t *testing.T) {
	site := filepath.Join(needsClients(t), "site")
	t.Parallel()
	text, err := os.ReadFile("../../../docs/use/python.md")
	must(t, err)
	page := string(text)
	names, _, _ := strings.Cut(page, "\n## Sign-up\n")
	if first, all := len(strings.Fields(names)), len(strings.Fields(page)); first > 1200 || all > 2500 {
		t.Errorf("got %d words up to the names and %d in all, want at most 1200 and 2500", first, all)
	}

	cloakroom := program(t, "")
	r := &guideReader{folder: t.TempDir()}
	r.env = []string{"PYTHONPATH=" + site, "CLOAKROOM_PROGRAM=" + cloakroom, "RUNTIME_DIRECTORY=" + r.folder}
	files := map[string]string{}
	for _, block := range fenced.FindAllStringSubmatch(page, -1) {
		if block[1] != "sh" {
			files[strings.Fields(block[2])[1]] += block[2]
		}
	}
	for name, text := range files {
		r.save(t, name, text)
	}
	addrs, err := ports.Free(3)
	must(t, err)
	up := strings.Fields(regexp.MustCompile(`(?m)^cloakroom up .*`).FindString(page))[1:]
	start(t, r.command(cloakroom, append(up, "--listen", addrs[0], "--memory-lock", "off")...)).AwaitLine(t, "In the same folder", defaultTimeout)
	r.env = append(r.env, addCustomers(t, r.folder, addrs[0], addrs[1]).Env()...)

	python := func(args ...string) string {
		stdout, stderr, code := run(t.Context(), r.command("python3", args...))
		if code != 0 {
			t.Fatalf("exit code %d\n%s%s", code, stdout, stderr)
		}
		return stdout
	}
	_, want, _ := strings.Cut(files["names.py"], "→ ")
	if got := python("names.py"); got != want {
		t.Errorf("names.py: got %q, want %q", got, want)
	}
	python("-c", pythonShopChecks)
	python("-m", "unittest", "test_shop")
}
