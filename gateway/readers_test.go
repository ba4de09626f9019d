package gateway_test

import (
	"bytes"
	"crypto/hkdf"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"cloakroom"
)

// TestManyReadersFigures measures what bench/README.md says about many readers. One reader takes turns with readers
// who each come once.
func TestManyReadersFigures(t *testing.T) {
	const rounds, callers, pageSize = 10, 32, 50
	readers, _ := strconv.Atoi(os.Getenv("READERS"))
	if readers < 1000 {
		t.Skip("set READERS=200000 to measure pages with many readers")
	}
	g, listen := newGatewayRig(t), freePort(t)
	g.edit("self_erasure", "listen: "+listen+"\nself_erasure")
	g.edit("5/24h", "500/24h")
	g.as("access", "gateway init --config gateway.yaml")
	p := g.Background("cloakroom", "gateway", "run", "--config", "gateway.yaml")
	g.Await(p, "ready ")
	people := g.depositReaders(readers + 1)
	cookies := g.sessionsOf(people)
	browsers := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: callers}}
	defer browsers.CloseIdleConnections()
	var seed atomic.Uint64
	page := func(reader int, among []cloakroom.Pseudonym) error {
		random, ids := rand.New(rand.NewPCG(seed.Add(1), 0)), map[cloakroom.Pseudonym]bool{}
		var list []cloakroom.Pseudonym
		for len(list) < pageSize {
			if id := among[random.IntN(len(among))]; !ids[id] {
				ids[id], list = true, append(list, id)
			}
		}
		body, _ := json.Marshal(object{"ids": list, "fields": []string{"display_name"}, "partial_budget": true})
		r, _ := http.NewRequest("POST", "http://"+listen+"/v1/resolve", bytes.NewReader(body))
		r.Header = http.Header{"Origin": {shopOrigin}, "Cookie": {cookies[reader]}}
		answer, err := browsers.Do(r)
		if err != nil {
			return err
		}
		defer answer.Body.Close()
		if text, _ := io.ReadAll(answer.Body); bytes.Count(text, []byte(`"Ada"`)) != pageSize {
			return fmt.Errorf("reader %d: %d %.200s", reader, answer.StatusCode, text)
		}
		return nil
	}
	pids := []int{g.node.Process.Pid, p.Process.Pid}
	cpu := func() (used time.Duration) {
		for _, pid := range pids {
			stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
			must(t, err)
			for _, field := range strings.Fields(string(stat))[13:15] {
				ticks, _ := strconv.Atoi(field)
				used += time.Duration(ticks) * 10 * time.Millisecond
			}
		}
		return used
	}
	rate := func(pages int, read func(n int) error) (perSecond float64, cpuPerPage time.Duration) {
		var next atomic.Int64
		start, before := time.Now(), cpu()
		inParallel(slices.Repeat([]func(){func() {
			for n := int(next.Add(1)); n <= pages && !t.Failed(); n = int(next.Add(1)) {
				if err := read(n); err != nil {
					t.Error(err)
				}
			}
		}}, callers)...)
		return float64(pages) / time.Since(start).Seconds(), (cpu() - before) / time.Duration(pages)
	}
	memory := func() string {
		var sizes [][]byte
		for _, pid := range pids {
			status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
			must(t, err)
			sizes = append(sizes, regexp.MustCompile(`RssAnon:\s*(.*)`).FindSubmatch(status)[1])
		}
		return fmt.Sprintf("anonymous memory of node and gateway %s", sizes)
	}
	t.Log(memory())
	var ratios []float64
	for round, each := 0, readers/rounds; round < rounds && !t.Failed(); round++ {
		one, oneCPU := rate(min(each, 4000), func(int) error { return page(0, people[:500]) })
		many, manyCPU := rate(each, func(n int) error { return page(round*each+n, people) })
		ratios = append(ratios, many/one)
		t.Logf("%d readers: %.0f pages/s, %v of processor time each; one reader: %.0f, %v; %s", (round+1)*each, many, manyCPU, one, oneCPU, memory())
	}
	slices.Sort(ratios)
	t.Logf("beside one reader: %.2f (%.2f to %.2f)", ratios[len(ratios)/2], ratios[0], ratios[len(ratios)-1])
}

func (g *gatewayRig) depositReaders(n int) []cloakroom.Pseudonym {
	people := invented(n)
	for batch := range slices.Chunk(people, 500) {
		var rows []string
		for _, id := range batch {
			rows = append(rows, fmt.Sprintf(`{"id":%q,"fields":{"display_name":"Ada"}}`, id))
		}
		r, _ := http.NewRequest("POST", "http://"+g.Addrs[0]+"/v1/subjects/batch", strings.NewReader(`{"subjects":[`+strings.Join(rows, ",")+`]}`))
		r.Header = http.Header{"Authorization": {"Bearer " + g.readFile("my shop/officer.token")}, "Content-Type": {"application/json"}}
		answer, err := g.proxy.RoundTrip(r)
		must(g.T, err)
		text, _ := io.ReadAll(answer.Body)
		answer.Body.Close()
		g.equal("stored", bytes.Count(text, []byte(`"version"`)), len(batch))
	}
	return people
}

// sessionsOf creates the cookies that sign-ins would set, because 200,000 real sign-ins take most of an hour.
func (g *gatewayRig) sessionsOf(people []cloakroom.Pseudonym) (cookies []string) {
	var file struct {
		Keys []struct {
			Secret  []byte
			Signing struct{ Kid string }
		}
	}
	must(g.T, json.Unmarshal([]byte(g.readFile("gateway-data/keys.json")), &file))
	key, err := hkdf.Key(sha256.New, file.Keys[0].Secret, nil, "cloakroom gateway 1 session", 32)
	must(g.T, err)
	encrypter, err := jose.NewEncrypter(jose.A128CBC_HS256, jose.Recipient{Algorithm: jose.DIRECT, Key: key, KeyID: file.Keys[0].Signing.Kid}, nil)
	must(g.T, err)
	for _, id := range people {
		text, err := jwt.Encrypted(encrypter).Claims(map[string]any{"id": "SESSION", "app": "shop", "provider": "staff", "person": id, "exp": time.Now().Add(time.Hour).Unix()}).Serialize()
		must(g.T, err)
		cookies = append(cookies, "__Host-cloakroom-session-shop="+text)
	}
	return cookies
}
