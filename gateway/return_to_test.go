package gateway_test

import (
	"net/url"
	"testing"
)

func TestReturnToLeadsOnlyToTheOriginThatWasChecked(t *testing.T) {
	if testing.Short() {
		t.Skip("long: it starts a real node and a gateway of its own")
	}
	t.Parallel()
	g := newGatewayRig(t)
	ada := g.visitor("Ada")
	start := func(address string) reply { return ada.call("/sign-in?return_to="+url.QueryEscape(address), "") }
	for _, host := range []string{"w\u0130ki", "w%C4%B0ki", "w\u0131ki", "wi\u212ai"} {
		g.equal(host, start("https://"+host+".shop.example/page").status, 400)
	}
	for address, want := range map[string]string{
		"HTTPS://WIKI.shop.example:443/Page?a=B#C": wikiOrigin + "/Page?a=B#C",
		wikiOrigin + "//other.example/a%2Fb":       wikiOrigin + "//other.example/a%2Fb",
		wikiOrigin + "/\u0130":                     wikiOrigin + "/%C4%B0",
		wikiOrigin:                                 wikiOrigin,
	} {
		g.equal(address, ada.logIn(start(address)).header.Get("Location"), want)
	}
}
