package audit

import (
	"bytes"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"troupe/proto"
)

func TestPlainLine_EqualsTheGeneralEncoding(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	text := func() string {
		odd := string([]byte{'a', byte(random.IntN(256))})
		return []string{"", "/a b", "Put", odd, strings.Repeat("k", textBytesMax+random.IntN(2))}[random.IntN(5)]
	}
	rarely := func() string { return []string{"x", "", "", "", "", "", "", ""}[random.IntN(8)] }
	now := time.Unix(1, 2000)
	plain := 0
	for range 20_000 {
		r := &Record{Kind: Kind(text()), User: text(), Remote: text(), Operation: text(), Error: rarely(),
			Revision: proto.Revision(random.IntN(9)), Targets: []Target{{Op: text(), Key: []byte(text()),
				RangeEnd: []byte(rarely()), Lease: random.Int64N(60) - 30, User: rarely(), Role: rarely(),
				Permission: rarely(), Member: uint64(len(rarely()))}}}
		got, ok := plainLine(now, r)
		if want := toJSON(r).encode(now); ok && !bytes.Equal(got, want) {
			t.Fatalf("got  %swant %s", got, want)
		}
		if ok {
			plain++
		}
	}
	if plain < 500 {
		t.Errorf("only %d records were plain", plain)
	}
}
