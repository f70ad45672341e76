//go:build slow

package harness

import (
	"context"
	"os"
	"testing"
)

func TestPorts_AreReservedOnce(t *testing.T) {
	seen := map[int]bool{}
	for range 50 {
		p, err := reservePort()
		if err != nil {
			t.Fatal(err)
		}
		defer p.release()
		if seen[p.number] {
			t.Errorf("port %d was given twice", p.number)
		}
		seen[p.number] = true
	}
}

func TestLog_WaitSeesLinesAndTheEnd(t *testing.T) {
	reader, writer, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	l := newLog()
	go l.consume(reader, nil)
	found := make(chan bool)
	go func() { found <- l.Wait(context.Background(), "the line") }()
	say := func(text string) {
		if _, err := writer.WriteString(text); err != nil {
			t.Fatal(err)
		}
	}
	say("first\nhere is the line\n")
	if !<-found {
		t.Errorf("the line was not seen")
	}
	go func() { found <- l.Wait(context.Background(), "never") }()
	say("without end")
	writer.Close()
	if <-found {
		t.Errorf("a line was seen that nobody wrote")
	}
	if got := l.Tail(1); got != "without end" {
		t.Errorf("the last line is %q", got)
	}
}
