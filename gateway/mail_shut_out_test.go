package gateway_test

import (
	"fmt"
	"strings"
	"testing"

	"cloakroom"
	"cloakroom/internal/test/upuser"
)

// mailBesideSignIn continues gatewayFile. The forum has no provider, but the shop signs the same people in.
const mailBesideSignIn = `listen: %s
mail:
  listen: %s
  upstream: { address: %s, tls: off }
  senders:
    - { application: shop, from: shop@shop.example, other_people: true }
    - { application: forum, from: forum@shop.example, other_people: true }
`

func TestSomebodyWhoIsShutOutGetsNoNamesByMail(t *testing.T) {
	if testing.Short() {
		t.Skip("long: it starts a real node and a gateway of its own")
	}
	t.Parallel()
	m := &mailRig{address: freePort(t), url: gatewayURL, upstream: newTestUpstream(t), answers: new(upuser.Buffer)}
	file := strings.Replace(gatewayFile, "applications:\n", "applications:\n  - { id: forum, secret_file: shop.secret }\n", 1)
	m.gatewayRig = newGatewayRigWith(t, gatewaySchema, file+fmt.Sprintf(mailBesideSignIn, freePort(t), m.address, m.upstream.Addr))
	m.restart()
	visitor := m.visitor("Ada")
	visitor.claims["email"] = "ada@quillfeather.example"
	ada, bob := visitor.signIn().id, m.person("Bob", "") // Bob has never signed in
	gets := func(app string, to, other cloakroom.Pseudonym) string {
		if answer := m.connect(app).send(app, "\r\n"+to.Marker()+", "+other.Marker(), to); answer != accepted {
			return answer[:3]
		}
		return m.upstream.take()
	}
	m.equal("Ada's mail", gets("shop", ada, bob), "shop ada Ada Quillfeather, Bob Quillfeather")
	m.equal("Bob's mail", gets("forum", bob, ada), "forum bob Bob Quillfeather, Ada Quillfeather")

	eve, many := m.visitor("Eve"), "\r\n"
	eve.claims["email"] = "eve@quillfeather.example"
	for _, id := range invented(5) {
		many += id.Marker() + " "
	}
	m.equal("a mail that uses up Eve's budget", m.connect("shop").send("shop", many, eve.signInAnew().id), accepted)
	m.upstream.take()
	eve.eraseSelf()
	m.equal("to Eve after a new sign-up", gets("shop", eve.signIn().id, bob), "shop eve Eve Quillfeather, "+label(bob))

	m.as("officer", "restrict --purpose sign-in "+ada.String())
	m.equal("to Ada, who is shut out", gets("shop", ada, bob), "shop ada Ada Quillfeather, "+label(bob))
	m.equal("from an application without sign-in", gets("forum", ada, bob), "forum ada Ada Quillfeather, "+label(bob))
	m.equal("about Ada", gets("shop", bob, ada), "shop bob Bob Quillfeather, Ada Quillfeather")
	m.as("officer", "restrict --purpose sign-in "+bob.String())
	m.equal("to Bob, who is shut out", gets("shop", bob, ada), "shop bob Bob Quillfeather, "+label(ada))

	m.as("access", "principals update gateway-session --action update")
	m.equal("when the check is refused", gets("forum", eve.id, ada), "forum eve Eve Quillfeather, "+label(ada))
	m.contains("the log", m.relay.Log.String(), "status 403")
	m.equal("a mail that names nobody else needs no check", gets("shop", bob, bob), "shop bob Bob Quillfeather, Bob Quillfeather")
}
