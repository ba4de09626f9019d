package mailtemplate

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"golang.org/x/net/html"

	"cloakroom"
)

const secretName = "Quillfeather"

// fillHTML gives Ada the secret name, and Bob a name that he has chosen.
func fillHTML(source, bobsName string) string {
	var out strings.Builder
	_ = parseHTML(marked(source)).write(&out, Copy{Names: map[cloakroom.Pseudonym]string{ada: secretName, bob: bobsName},
		Label: func(cloakroom.Pseudonym) string { return "Person" }}, html.EscapeString)
	return out.String()
}

// misplacedName parses a document as a browser does, with and without scripts. It says where the secret name is, unless that is shown text.
func misplacedName(document string) string {
	hasName := func(s string) bool { return strings.Contains(strings.ToLower(s), strings.ToLower(secretName)) }
	if !hasName(document) {
		return ""
	}
	for _, scripting := range []bool{false, true} {
		tree, err := html.ParseWithOptions(strings.NewReader(document), html.ParseOptionEnableScripting(scripting))
		if err != nil { // nested too deeply
			continue
		}
		for n := range tree.Descendants() {
			if len(n.Attr) > 0 && hasName(fmt.Sprint(n.Attr)) || hasName(n.Data) && !isShownText(n, scripting) {
				return fmt.Sprintf("%q %v in <%s>, with scripting %t", n.Data, n.Attr, n.Parent.Data, scripting)
			}
		}
	}
	return ""
}

func isShownText(n *html.Node, scripting bool) bool {
	for parent := range n.Ancestors() {
		isHTML := parent.Namespace == ""
		if slices.Contains([]string{"script", "style"}, parent.Data) || isHTML && scripting && parent.Data == "noscript" ||
			isHTML && slices.Contains([]string{"datalist", "iframe", "noembed", "noframes", "option", "select", "template", "textarea"}, parent.Data) {
			return false
		}
	}
	return n.Type == html.TextNode
}

var (
	generatedElements = strings.Fields(`svg svg svg math select noscript noscript template foreignObject desc mtext annotation-xml title title style style
		script textarea xmp iframe noembed noframes plaintext option datalist frameset table td div p b a`)
	generatedWrappers = [][2]string{{"<!--", "-->"}, {"<!--[if mso]>", "<![endif]-->"}, {"<![CDATA[", "]]>"}, {`<img src="x? `, `">`}, {`<frame src='x? `, `'>`},
		{"<\u2060BOB src=\"x? ", `">`}, {"<BOB>", ""}, {"<?", ">"}, {`<annotation-xml encoding="text/html">`, "</annotation-xml>"}}
	generatedTexts = []string{" ADA ", " ADA ", " ADA ", "<col>", "<br>", "<title/>", "</svg>", "<", ">", "\u2060ADA "}
)

// generateHTML nests elements, and leaves out or misplaces some of their tags.
func generateHTML(random *rand.Rand, depth int) string {
	var out string
	for range 1 + random.IntN(2) {
		element := generatedElements[random.IntN(len(generatedElements))]
		around := [2]string{"<" + element + ">", "</" + element + ">"}
		if random.IntN(4) == 0 {
			around = generatedWrappers[random.IntN(len(generatedWrappers))]
		}
		switch choice := random.IntN(12); {
		case depth == 0 || choice == 0:
			out += generatedTexts[random.IntN(len(generatedTexts))]
		case choice == 1:
			out += around[1]
		case choice == 2:
			out += "<" + element + "/>"
		case choice < 6:
			out += around[0] + generateHTML(random, depth-1)
		default:
			out += around[0] + generateHTML(random, depth-1) + around[1]
		}
	}
	return out
}

func TestABrowserFindsNamesOnlyInShownTextOfGeneratedHTML(t *testing.T) {
	seeds := uint64(500_000)
	if testing.Short() {
		seeds = 20_000
	}
	var filled uint64
	for seed := range seeds {
		random := rand.New(rand.NewPCG(seed, 0))
		source := generateHTML(random, 2+random.IntN(3)) + " ADA "
		bobsName := []string{"img", "/title", "style", "!--"}[random.IntN(4)]
		document := fillHTML(source, bobsName)
		if place := misplacedName(document); place != "" {
			t.Fatalf("seed %d: %+q became %+q, with the name in %s", seed, source, document, place)
		}
		if strings.Contains(document, secretName) {
			filled++
		}
	}
	if filled < seeds/4 {
		t.Errorf("only %d of %d documents got a name", filled, seeds)
	}
}

func TestMarkupThatATokenizerTakesForTextGetsNoName(t *testing.T) {
	for _, source := range []string{
		`<svg><title><img src="x? ADA "></title></svg>`,
		`<svg><title><!-- ADA --></title></svg>`,
		`<title/><img alt="</title><img src='x? "> ADA '>`,
		`<template><title/></template></title> ADA`,
		`<svg><svg></svg><title><img src="x? ADA "></title>`,
		`<svg><desc><p></svg></p></desc><title><img src="x? ADA "></title>`,
		`<svg><foreignObject><p></svg></p></foreignObject><title><img src="x? ADA "></title>`,
		`<svg><!--[if mso]></svg><![endif]--><title><img src="x? ADA "></title>`,
		`<math><title><img src="x? ADA "></title></math>`,
		`<svg><style><foreignObject><div></style></div></foreignObject>@import url("x? ADA ");</style></svg>`,
		`<svg><style><![CDATA[ > </style> ADA ]]></style></svg>`,
		`<select><title><input value=" ADA "></title></select>`, // parsers from before the customizable select ignore this title
		`<frameset><title><frame src="x? ADA "></title>`,
		`<template><col><title></template><img src="x? ADA "></title>`,
		`<template><col><xmp><template></xmp></template> ADA`,
		`<template><template></template> ADA </template>`,
		`<noscript><div><svg></noscript><title><img src="x? ADA "></title>`,
		`<noscript><select><option></noscript> ADA`,
		`<noscript><template></noscript> ADA`,
		`<!--[if mso]><select><option><![endif]--> ADA`,
		`<!--[if mso]><svg><![endif]--><title><img src="x? ADA "></title>`,
		strings.Repeat("<!--[", 50_000) + strings.Repeat("--", 50_000) + "> ADA",
	} {
		if got := fillHTML(source, "Bob"); strings.Contains(got, secretName) {
			t.Errorf("got %.200s", got)
		}
	}
}

func TestAChosenNameCannotCompleteATag(t *testing.T) {
	for source, bobsName := range map[string]string{
		"<\u2060BOB src=\"x? ADA \">":                         "img",
		"<\u2060, BOB src=\"x? ADA \">":                       "img",
		`<title><BOB><img src="x? ADA "></title>`:             "/title",
		"<title></ti\u2060 BOB><img src=\"x? ADA \"></title>": "tle",
	} {
		equal(t, source, misplacedName(fillHTML(source, bobsName)), "")
	}
}

func TestOrdinaryHTMLKeepsItsNames(t *testing.T) {
	const logo = `<svg viewBox="0 0 9 9"><title>Shop</title><desc/><style>g > .a{fill:red}</style><g><path d="M0 0"/></g></svg>`
	for _, source := range []string{
		`<!DOCTYPE html><html><head><title>For ADA <3</title><style><!-- p > b{color:red} --></style></head><body>` + logo,
		`<title>About <select> and ADA</title><style>p{background:url("data:image/svg+xml,<svg><path/></svg>")}</style>` + logo,
		`<svg><style><![CDATA[ g > .a{fill:red} ]]></style><title>A picture of ADA</title><text>ADA</text></svg>`,
		`<svg><title><![CDATA[Shop]]></title><foreignObject><p>ADA</p></foreignObject></svg><math><mi>x</mi></math>`,
		logo + `<style><!-- p{color:red} --></style><noscript><img src="https://x.example/open"></noscript>`,
		logo + `<script type="application/ld+json">{"name":"a < b"}</script>`,
		`<!--[if mso]><noscript><xml><o:PixelsPerInch>96</o:PixelsPerInch></xml></noscript><style>p{margin:0}</style><![endif]-->`,
		logo + `<!--[if mso]><table><tr><td><v:rect><![endif]--> ADA <!--[if mso]></v:rect></td></tr></table><![endif]-->`,
		`<!--[if !mso]><!-->` + logo + `<!--<![endif]--><![if !mso]> ADA <![endif]>`,
		`<template><p>Later</p></template>`,
		`<svg><title/><path d="M0 0"/></svg><p>Dear ADA,</p><svg><title/></svg>` + logo,
		logo + `<script type="application/ld+json">{"from":"Shop <shop@shop.example>"}</script><style>/* for <table> */</style>`,
	} {
		source += "<p>Hello ADA</p>"
		equal(t, source, fillHTML(source, "Bob"), strings.ReplaceAll(source, "ADA", secretName))
	}
}
