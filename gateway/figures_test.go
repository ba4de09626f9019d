package gateway_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/internal/test/upuser"
)

// newFiguresRig returns a rig whose readers have the budget for whole pages.
func newFiguresRig(t *testing.T) *gatewayRig {
	g := newGatewayRig(t)
	g.edit("5/24h", "500/24h, total_budget: none")
	g.as("access", "gateway init --config gateway.yaml")
	return g
}

// startProgram runs a gateway as a process, and returns its address.
func (g *gatewayRig) startProgram(program string) (p *upuser.Program, listen string) {
	listen = freePort(g.T)
	p = g.Background(program, "gateway", "run", "--config", upuser.WriteText(g.T, g.Home, "process.yaml", "listen: "+listen+"\n"+g.readFile("gateway.yaml")))
	g.Await(p, "ready ")
	return p, listen
}

func medianOf[T time.Duration | float64](list []T) T {
	return slices.Sorted(slices.Values(list))[len(list)/2]
}

// TestGatewayFigures measures the gateway's memory and the time of a sign-in, for bench/README.md.
func TestGatewayFigures(t *testing.T) {
	readers, _ := strconv.Atoi(os.Getenv("READERS"))
	if readers < 1000 {
		t.Skip("set READERS=10000 to measure the memory of a gateway")
	}
	g := newFiguresRig(t)
	p, listen := g.startProgram("cloakroom")
	g.proxyTo[0] = listen
	var page []cloakroom.Pseudonym
	var signIns []time.Duration
	for n := 1; n <= readers; n++ {
		start := time.Now()
		v := g.visitor("Ada").signIn()
		signIns = append(signIns, time.Since(start))
		if n <= 100 {
			page = append(page, v.id)
		}
		g.equal("names", len(v.resolve("display_name", page...).json["subjects"].(object)), len(page))
		if n == readers/10 || n == readers {
			status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.Process.Pid))
			must(t, err)
			t.Logf("%d readers: %s; median sign-in %v", n, regexp.MustCompile(`RssAnon.*`).Find(status), medianOf(signIns))
		}
	}
}

// TestGatewayPageFigures reads the same 100 names through the Go client and through a gateway, in turns.
// AGAINST lists the absolute paths of other programs, whose gateways take turns too.
func TestGatewayPageFigures(t *testing.T) {
	if os.Getenv("MEASURE") == "" {
		t.Skip("set MEASURE=1 to measure a page through the gateway")
	}
	const rounds, pagesPerRound = 75, 20
	g := newFiguresRig(t)
	reader, page := g.visitor("Bob").signIn(), make([]cloakroom.Pseudonym, 100)
	for i := range page {
		page[i] = g.visitor(fmt.Sprint("Ada ", i)).signIn().id
	}
	direct, err := client.New(client.Config{Addr: "http://" + g.Addrs[0], TokenFile: filepath.Join(g.Home, "my shop/app.token"), Purpose: "display"})
	must(t, err)
	defer direct.Close()
	names := append([]string{"the Go client", "cloakroom"}, strings.Fields(os.Getenv("AGAINST"))...)
	reads := []func() int{func() int {
		found, err := direct.Resolve(t.Context(), page, client.Query{Fields: []string{"display_name"}})
		must(t, err)
		return len(found.Subjects)
	}}
	for _, program := range names[1:] {
		v, rig := *reader, *g
		_, rig.proxyTo[0] = g.startProgram(program)
		v.gatewayRig = &rig
		reads = append(reads, v.pageReader(page))
	}
	medians, ratios := make([][]time.Duration, len(reads)), make([][]float64, len(reads))
	for round := range rounds {
		for i, read := range reads {
			times := make([]time.Duration, pagesPerRound)
			for n := range times {
				start := time.Now()
				got := read()
				times[n] = time.Since(start)
				g.equal("names", got, len(page))
			}
			medians[i] = append(medians[i], medianOf(times))
			ratios[i] = append(ratios[i], float64(medians[i][round])/float64(medians[0][round]))
		}
	}
	for i, name := range names {
		t.Logf("%s: median %v, ratio %.2f (%.2f to %.2f)", name, medianOf(medians[i]), medianOf(ratios[i]), slices.Min(ratios[i]), slices.Max(ratios[i]))
	}
}

// pageReader returns a function that sends the script's request, and counts the names in the answer.
// It decodes no JSON, because that is the browser's work.
func (v *browserUser) pageReader(page []cloakroom.Pseudonym) func() int {
	body, _ := json.Marshal(object{"ids": page, "fields": []string{"display_name"}, "partial_budget": true})
	browser, text := http.Client{Transport: v, Jar: v.jar}, new(bytes.Buffer)
	return func() int {
		r, _ := http.NewRequest("POST", gatewayURL+"/v1/resolve", bytes.NewReader(body))
		r.Header.Set("Origin", shopOrigin)
		answer, err := browser.Do(r)
		must(v.T, err)
		defer answer.Body.Close()
		text.Reset()
		_, err = text.ReadFrom(answer.Body)
		must(v.T, err)
		return bytes.Count(text.Bytes(), []byte("Quillfeather"))
	}
}
