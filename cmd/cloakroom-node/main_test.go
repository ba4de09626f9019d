package main

import (
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"cloakroom/internal/test/upuser"
	"cloakroom/internal/ui/cli"
	"cloakroom/node"
)

func TestMain(m *testing.M) { testscript.Main(m, map[string]func(){"cloakroom-node": main}) }

// Each of these modules runs beside the keys, so a new one needs a decision.
func TestTheProgramLinksOnlyTheListedModules(t *testing.T) {
	text, err := os.ReadFile("modules.txt")
	if err != nil {
		t.Fatal(err)
	}
	for _, arch := range []string{"amd64", "arm64"} {
		list := exec.Command("go", "list", "-deps", "-f", "{{with .Module}}{{if not .Main}}{{.Path}}{{end}}{{end}}")
		list.Env, list.Stderr = append(os.Environ(), "GOOS=linux", "GOARCH="+arch), t.Output()
		out, err := list.Output()
		got := slices.Compact(slices.Sorted(strings.FieldsSeq(string(out))))
		if err != nil || !slices.Equal(got, strings.Fields(string(text))) {
			t.Errorf("on %s the program links other modules than modules.txt lists (%v):\n%s", arch, err, strings.Join(got, "\n"))
		}
	}
}

func TestAPlainBuildHasTheVersionOfTheFile(t *testing.T) {
	text, err := os.ReadFile("../../node/VERSION")
	if got, want := node.Version(), strings.TrimSpace(string(text)); err != nil || got != want {
		t.Errorf("got %q, want %q (%v)", got, want, err)
	}
}

func TestWrongArgumentsExitWithAUsageErrorAndAHint(t *testing.T) {
	u := upuser.New(t)
	for args, want := range map[string]string{"": "--config FILE", "node run": "--config FILE", "node init": "the program cloakroom", "--listen x": "unknown flag"} {
		u.Refused(u.Background("cloakroom-node", strings.Fields(args)...), cli.ExitUsage, want)
	}
}

func TestItTakesTheArgumentsOfNodeRun(t *testing.T) {
	for _, prefix := range []string{"", "node run"} {
		u := upuser.New(t)
		upuser.WriteText(t, u.Home, "n1.yaml", "node: { name: n1, data: data }\nmemory: { lock: off }\napi: { listen: "+u.Addrs[0]+
			" }\noperator: { listen: "+u.Addrs[1]+" }\ncluster: { listen: "+u.Addrs[2]+" }\n")
		p := u.Background("cloakroom-node", strings.Fields(prefix+" --wait --config ~/n1.yaml")...)
		u.Await(p, "folder is in no cluster")
		if p.End(syscall.SIGTERM); !p.ProcessState.Success() {
			t.Errorf("got %v: %s", p.ProcessState, &p.Log)
		}
	}
}
