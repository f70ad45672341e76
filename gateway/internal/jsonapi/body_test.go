package jsonapi

import (
	"encoding/json"
	"io"
	"strings"
	"testing"
)

// bufferGauge learns the size of a decoder's buffer from the space that each Read is offered.
type bufferGauge struct {
	from  io.Reader
	read  int
	last  []byte
	ratio float64
}

func (g *bufferGauge) Read(p []byte) (int, error) {
	if g.read > bodyBytesFree {
		g.ratio = max(g.ratio, float64(g.read+len(p))/float64(g.read))
	}
	n, err := g.from.Read(p[:min(len(p), 1000)])
	g.read += n
	g.last = p[:n]
	return n, err
}

func TestDecoder_TakesWhatIsReserved(t *testing.T) {
	gauge := &bufferGauge{from: strings.NewReader(`{"value":"` + strings.Repeat("v", 1<<20) + `"}`)}
	copied := true
	err := json.NewDecoder(gauge).Decode(new(inPlace(func(text []byte) {
		copied = &text[len(text)-1] != &gauge.last[len(gauge.last)-1]
	})))
	if err != nil || copied {
		t.Errorf("error %v, the text was copied: %t", err, copied)
	}
	if gauge.ratio > bufferCopies || gauge.ratio <= bufferCopies-1 {
		t.Errorf("the buffer takes up to %.2f times the text, and %d times are reserved", gauge.ratio, bufferCopies)
	}
}
