//go:build linux

package hosts

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/internal/wait"
)

// runCaller is the main function of a caller of TestReplacingEveryMachineFailsNoClientCall. It needs a process
// of its own for the name server of that test.
func runCaller(kind string) {
	if err := map[string]func() error{"go": callWithGo, "gateway": callHookway, "pages": timePages}[kind](); err != nil {
		fmt.Println("failed:", err)
	}
}

// repeatRounds calls round until the standard input ends.
func repeatRounds(callsPerRound int, round func(i int) error) {
	ctx, cancel := context.WithCancel(context.Background())
	go func() { io.Copy(io.Discard, os.Stdin); cancel() }() // ends with the input
	i := 0
	for ; wait.For(ctx, 50*time.Millisecond) == nil; i++ {
		if err := round(i); err != nil {
			fmt.Println("failed:", err)
		}
		if i == clientsPerCaller {
			fmt.Println("running")
		}
	}
	fmt.Println(callsPerRound*i, "calls")
}

func callWithGo() (err error) {
	ctx, clients := context.Background(), make([]*client.Client, clientsPerCaller+2)
	cfg := client.Config{Addr: os.Args[1], CACert: os.Args[2], TokenFile: os.Args[3], Cache: &client.CacheConfig{}}
	for i := range clients {
		if clients[i], err = client.New(cfg); err != nil {
			return err
		}
		cfg.Cache = nil
	}
	named := func(name string) client.Fields { return client.Fields{"display_name": client.Text(name)} }
	expect := func(c *client.Client, id cloakroom.Pseudonym, want string) error {
		got, err := c.Resolve(ctx, []cloakroom.Pseudonym{id}, client.Query{Fields: []string{"display_name"}})
		if err == nil && got.Subjects[id]["display_name"].Text() != want {
			return fmt.Errorf("got %v, want %q", got, want)
		}
		return err
	}
	cached, idle := clients[0], clients[1]
	ada, err := idle.Deposit(ctx, client.Subject{Fields: named("Ada")})
	if err != nil {
		return err
	}
	repeatRounds(3, func(i int) error {
		c := clients[2+i%clientsPerCaller]
		person, err := c.Deposit(ctx, client.Subject{Fields: named("Bo")})
		if err != nil {
			return err
		}
		if _, err := c.Patch(ctx, person.ID, "", named("Cy")); err != nil { // not safe to repeat
			return err
		}
		return expect(c, person.ID, "Cy")
	})
	if !wait.Until(ctx, defaultTimeout/2, func() bool { return expect(cached, ada.ID, "Ada") == nil && cached.CacheStats().Hits > 0 }) {
		return fmt.Errorf("the cache serves nothing: %+v", cached.CacheStats())
	}
	return expect(idle, ada.ID, "Ada")
}

// The gateway and its provider listen in a network namespace, so their ports are free.
const (
	gatewayAt, providerAt = "http://id.shop.localhost:8400", "http://127.0.0.1:8401"
	shopAt                = "http://www.shop.localhost:8401"

	followingGateway = `url: ` + gatewayAt + `
listen: 127.0.0.1:8400
cloakroom: { addresses: [https://` + clusterName + `:8200], ca_file: ca.pem }
providers: [{ name: staff, issuer: ` + providerAt + `, client_id: shop, client_secret_file: staff.secret, admit: anybody }]
applications: [{ id: shop, secret_file: shop.secret, redirect_uris: [` + shopAt + `/back], origins: [` + shopAt + `] }]
readers: [{ who: self, fields: [display_name] }]
`
)

// callHookway signs a new person in, which writes, and reads that person's own page.
func callHookway() error {
	listener, err := net.Listen("tcp", strings.TrimPrefix(providerAt, "http://"))
	if err != nil {
		return err
	}
	go http.Serve(listener, signInEverybody()) // ends with the process
	browser := http.Client{Transport: &http.Transport{DialContext: func(_ context.Context, network, addr string) (net.Conn, error) {
		_, port, _ := net.SplitHostPort(addr)
		return net.Dial(network, "127.0.0.1:"+port) // as browsers do for names under localhost
	}}}
	visit := func(path, want string) error {
		resp, err := browser.Get(gatewayAt + path)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		if text, _ := io.ReadAll(resp.Body); !strings.Contains(string(text), want) {
			return fmt.Errorf("%s: %s %s", path, resp.Status, text)
		}
		return nil
	}
	if !wait.Until(context.Background(), defaultTimeout/2, func() bool { return visit("/readyz", "{}") == nil }) {
		return visit("/readyz", "{}")
	}
	repeatRounds(2, func(int) error {
		browser.Jar, _ = cookiejar.New(nil)
		if err := visit("/authorize?client_id=shop&response_type=code&scope=openid&redirect_uri="+shopAt+"/back", `"code"`); err != nil {
			return err
		}
		return visit("/me", "Ada Lovelace")
	})
	return nil
}

// signInEverybody is an OpenID provider for which each visitor is a new person. At /back it stands in for the application.
func signInEverybody() http.HandlerFunc {
	private, _ := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	signer, _ := jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: private}, nil)
	return func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		reply := json.NewEncoder(w).Encode
		switch r.URL.Path {
		case "/.well-known/openid-configuration":
			reply(map[string]any{"issuer": providerAt, "authorization_endpoint": providerAt + "/auth", "token_endpoint": providerAt + "/token",
				"jwks_uri": providerAt + "/keys", "id_token_signing_alg_values_supported": []string{"ES256"}})
		case "/keys":
			reply(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: private.Public()}}})
		case "/auth":
			back := url.Values{"code": {r.FormValue("nonce")}, "state": {r.FormValue("state")}}
			http.Redirect(w, r, r.FormValue("redirect_uri")+"?"+back.Encode(), http.StatusSeeOther)
		case "/token":
			token, _ := jwt.Signed(signer).Claims(map[string]any{"iss": providerAt, "aud": "shop", "nonce": r.FormValue("code"),
				"exp": time.Now().Add(time.Hour).Unix(), "sub": rand.Text(), "name": "Ada Lovelace"}).Serialize()
			reply(map[string]string{"token_type": "Bearer", "access_token": "unused", "id_token": token})
		case "/back":
			reply(r.URL.Query())
		}
	}
}
