//go:build linux

package hosts

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"cloakroom/internal/test/ports"
)

// The tests are in client/python/tests_django. SQLite gets a smaller shop.
func TestClientsDjango(t *testing.T) {
	needsClients(t)
	t.Parallel()
	admin, err := exec.LookPath("django-admin")
	must(t, err)
	repository, err := filepath.Abs("../../..")
	must(t, err)
	cloakroom := program(t, "")
	for engine, settings := range map[string]string{"postgresql": "DATABASE=postgres", "sqlite3": "DATABASE=db.sqlite3 PEOPLE=400"} {
		t.Run(engine, func(t *testing.T) {
			addrs, err := ports.Free(4) // the node takes three
			must(t, err)
			r := &guideReader{folder: filepath.Join(os.Getenv("CLIENTS"), "tests_django"), env: append(strings.Fields(settings),
				"ENGINE="+engine, "APP=features", "REPOSITORY="+repository, "PYTHONPATH="+filepath.Join(os.Getenv("CLIENTS"), "site"),
				"CLOAKROOM_ADDR="+addrs[0], "PATH="+filepath.Dir(cloakroom)+":"+filepath.Dir(admin)+":"+os.Getenv("PATH"))}
			if engine == "postgresql" {
				r.env = append(r.env, startPostgres(t, addrs[3])...)
			}
			python := func(t *testing.T, args string) {
				runSuite(t, r.command(filepath.Join(filepath.Dir(admin), "python"), strings.Fields(args)...))
			}
			const features = "manage.py test features --settings features.settings --parallel 2"
			t.Run("features", func(t *testing.T) { python(t, features) })
			t.Run("guide", func(t *testing.T) { python(t, "-m unittest test_guide") })
			if engine != "postgresql" {
				return
			}
			t.Run("lts", func(t *testing.T) {
				lts := filepath.Join(os.Getenv("CLIENTS"), "../django-lts/lib/python3.12/site-packages")
				if _, err := os.Stat(lts); err != nil {
					t.Skip("Django 5.2 is not installed")
				}
				r.env = append(r.env, "PYTHONPATH="+lts+":"+filepath.Join(os.Getenv("CLIENTS"), "site"))
				python(t, features)
			})
		})
	}
}
