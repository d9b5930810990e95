// One SVG for each measure: thin lines for the samples, bars for the floors, and grey for the warm-up.
package main

import (
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"time"
)

const margin, width, height = 60.0, 900.0, 300.0

var colours = map[string]string{"leader": "#0072b2", "follower": "#d55e00", "restless": "#999999"}

type plot struct {
	io.Writer
	top float64
}

func (p plot) x(at time.Duration) float64 { return margin + width*float64(at)/float64(*duration) }
func (p plot) y(value float64) float64    { return margin + height*(1-min(value/p.top, 1)) }

func plotAll(all recording) {
	for what, lines := range all {
		file := must(os.Create(filepath.Join(*out, what.name+".svg")))
		p := plot{file, scale(lines)}
		fmt.Fprintf(p, `<svg xmlns="http://www.w3.org/2000/svg" width="%v" height="%v"`, width+2*margin, height+2*margin)
		fmt.Fprintln(p, ` font-family="sans-serif" font-size="13"><rect width="100%" height="100%" fill="white"/>`)
		p.axes(what)
		for number, s := range lines {
			p.text(width-80*float64(2-number), margin/2, colours[s.member], s.member)
			p.draw(s)
		}
		fmt.Fprintln(p, "</svg>")
		check(file.Close())
	}
}

// scale cuts off rare spikes, which would flatten the rest.
func scale(lines []*series) float64 {
	values := []float64{0}
	for _, s := range lines {
		for _, it := range s.points {
			values = append(values, it.value)
		}
	}
	return 4 * math.Floor(1+0.3*quantile(values, 0.99))
}

func (p plot) text(x, y float64, colour string, content any) {
	fmt.Fprintf(p, "<text x='%.1f' y='%.1f' fill='%s' text-anchor='middle'>%v</text>\n", x, y, colour, content)
}

func (p plot) bar(from, to time.Duration, value float64, colour string, thickness float64) {
	fmt.Fprintf(p, "<path d='M%.1f %.1fH%.1f' stroke='%s' stroke-width='%v'/>\n", p.x(from), p.y(value), p.x(to), colour, thickness)
}

func (p plot) axes(what measure) {
	p.text(2*margin, margin/2, "black", what.name+" ("+what.unit+")")
	p.bar(0, warmUp(*duration), p.top/2, "#f2f2f2", height)
	for quarter := range 5 {
		value, at := p.top*float64(quarter)/4, *duration*time.Duration(quarter)/4
		p.bar(0, *duration, value, "#dddddd", 1)
		p.text(margin/2, p.y(value)+4, "black", value)
		p.text(p.x(at), p.y(0)+20, "black", at)
	}
}

func (p plot) draw(s *series) {
	fmt.Fprintf(p, "<polyline fill='none' opacity='0.6' stroke='%s' points='", colours[s.member])
	for _, it := range s.points {
		fmt.Fprintf(p, "%.1f,%.1f ", p.x(it.at), p.y(it.value))
	}
	fmt.Fprintln(p, "'/>")
	lows, start := floors(s.points, *duration), warmUp(*duration)
	window := (*duration - start) / time.Duration(len(lows))
	for _, low := range lows {
		if s.isJudged && !math.IsNaN(low) {
			p.bar(start, start+window, low, colours[s.member], 3)
		}
		start += window
	}
}
