package bench

import (
	"bytes"
	"fmt"
	"html"
	"math"
)

// The picture's width and the edges of its plot, in pixels.
const pictureWidth, plotLeft, plotRight, plotTop, plotBottom = 640, 90, 620, 64, 270

// svg draws the rates from zero upwards, with a bar from the lowest to the highest round.
// It paints its own background, because an image cannot know the colour of the page.
func (c *Curve) svg() []byte {
	var b bytes.Buffer
	text := func(x, y float64, anchor, s string) {
		fmt.Fprintf(&b, `<text x="%.0f" y="%.0f" text-anchor="%s">%s</text>`+"\n", x, y, anchor, html.EscapeString(s))
	}
	height := plotBottom + 62 + 20*((len(c.Rates)+1)/2)
	fmt.Fprintf(&b, `<svg xmlns="http://www.w3.org/2000/svg" width="%d" height="%d" viewBox="0 0 %[1]d %[2]d" role="img" font-family="sans-serif" font-size="13" fill="#1f2328">
<title>%[3]s</title>
<rect width="100%%" height="100%%" rx="8" fill="#f6f8fa"/>
<text x="16" y="26" font-weight="bold">%[3]s</text>
`, pictureWidth, height, html.EscapeString(c.Title))
	step, top := c.scale()
	x := func(i int) float64 { return plotLeft + (plotRight-plotLeft)*(float64(i)+0.5)/float64(len(c.Points)) }
	y := func(rate float64) float64 { return plotBottom - (plotBottom-plotTop)*rate/top }
	for rate := 0.0; rate <= top; rate += step {
		fmt.Fprintf(&b, `<path d="M%d %.0fH%d" stroke="#d0d7de"/>`+"\n", plotLeft, y(rate), plotRight)
		text(plotLeft-8, y(rate)+4, "end", thousands(rate))
	}
	text(plotLeft-8, plotTop-15, "end", "ids/s")
	text((plotLeft+plotRight)/2, plotBottom+40, "middle", c.Axis)
	for i, point := range c.Points {
		text(x(i), plotBottom+20, "middle", point)
	}
	for n, s := range c.Rates {
		// These colours of Okabe and Ito stay apart for colour-blind readers.
		colour, dashes := []string{"#0072b2", "#d55e00", "#009e73", "#cc79a7"}[n%4], []string{"none", "6 4"}[n/2%2]
		keyX, keyY := float64(plotLeft+260*(n%2)), float64(plotBottom+62+20*(n/2))
		text(keyX+34, keyY+4, "start", s.Name)
		fmt.Fprintf(&b, `<g stroke="%s" fill="%[1]s">`+"\n", colour)
		path, move := fmt.Sprintf("M%.0f %.0fh26", keyX, keyY), "M"
		for i, point := range c.Points {
			if v, measured := s.Values[point]; measured {
				path, move = fmt.Sprintf("%s%s%.0f %.0f", path, move, x(i), y(v.Median)), "L"
				fmt.Fprintf(&b, `<circle cx="%.0f" cy="%.0f" r="3.5"/><path d="M%.0f %.0fV%.0f"/>`+"\n", x(i), y(v.Median), x(i), y(v.Min), y(v.Max))
			}
		}
		fmt.Fprintf(&b, `<path d="%s" fill="none" stroke-width="2" stroke-dasharray="%s"/></g>`+"\n", path, dashes)
	}
	b.WriteString("</svg>\n")
	return b.Bytes()
}

// scale returns a round distance between grid lines, and the highest line.
func (c *Curve) scale() (step, top float64) {
	top = 1
	for _, s := range c.Rates {
		for _, v := range s.Values {
			top = max(top, v.Max)
		}
	}
	step = 1
	for i := 0; top > 6*step; i++ {
		step *= []float64{2, 2.5, 2}[i%3]
	}
	return step, step * math.Ceil(top/step)
}
