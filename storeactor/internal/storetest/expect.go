package storetest

import (
	"context"
	"flag"
	"os"
	"slices"
	"testing"
	"time"

	gproto "google.golang.org/protobuf/proto"

	"troupe/proto"
)

// NoError ends the test at an error.
func NoError(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// TestContext ends long after a correct store would have answered.
func TestContext(t testing.TB) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	t.Cleanup(cancel)
	return ctx
}

// Receive waits for a value, and ends the test if none comes.
func Receive[T any](t *testing.T, from <-chan T) T {
	t.Helper()
	select {
	case v := <-from:
		return v
	case <-time.After(20 * time.Second):
		t.Fatal("nothing comes")
		panic("unreachable")
	}
}

// WaitUntil waits for a condition that a goroutine brings about.
func WaitUntil(t *testing.T, what string, is func() bool) {
	t.Helper()
	for deadline := time.Now().Add(20 * time.Second); !is(); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("never: %s", what)
		}
	}
}

// WantList ends the test unless the lists are equal.
func WantList(t *testing.T, what string, got []string, want ...string) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Fatalf("%s: %v, want %v", what, got, want)
	}
}

// Decode reads the body of a result with the official types, and gives the pooled pieces back.
func Decode(tb testing.TB, result *proto.Result, into gproto.Message) {
	tb.Helper()
	var body []byte
	for _, piece := range result.Body.Pieces {
		body = append(body, piece...)
	}
	if len(body) != result.Body.Len() {
		tb.Fatalf("the body has %d bytes and says %d", len(body), result.Body.Len())
	}
	if err := gproto.Unmarshal(body, into); err != nil {
		tb.Fatalf("%T: %v", into, err)
	}
	if again, _ := gproto.Marshal(into); string(again) != string(body) {
		tb.Fatalf("%T does not come out as it went in:\n%x\n%x", into, again, body)
	}
	if result.Body.Release != nil {
		for _, piece := range result.Body.Pieces {
			_ = piece[len(piece)-1]
		}
		result.Body.Release()
	}
}

// Shortened returns n, or at most short with -short. CI passes that with the race detector, which learns nothing from
// more seeds on one goroutine.
func Shortened(n, short uint64) uint64 {
	if testing.Short() {
		return min(n, short)
	}
	return n
}

// RunSeeded fixes the seed of the property tests, unless RAPID_SEED or -rapid.seed gives one; 0 draws a random seed.
func RunSeeded(m *testing.M) {
	if os.Getenv("RAPID_SEED") == "" {
		// The command line is parsed later, by m.Run, and so overrides this.
		if err := flag.Set("rapid.seed", "1"); err != nil {
			panic(err)
		}
	}
	m.Run()
}
