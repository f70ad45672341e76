package codec

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"io"
	"math/rand/v2"
	"runtime"
	"strings"
	"testing"
	"testing/iotest"

	"go.etcd.io/raft/v3/raftpb"
	pb "google.golang.org/protobuf/proto"
)

// The golden streams hold two appends with a link heartbeat between them, written by hand from the format.
const (
	firstAppend    = "0000000000000017 0803 1002 1801 2005 2804 3009 3a07 1005 180a 220161 4007"
	goldenAppends  = "02" + firstAppend + "00 01 0000000000000001 0000000000000007 1005 180b 220162 0000000000000007"
	goldenMessages = firstAppend + "0000000000000002 0808" +
		"0000000000000017 0803 1002 1801 2005 2805 300a 3a07 1005 180b 220162 4007"
	goldenSnapshot = "000000000000000a 0807 4a06 1204 1009 1805"
)

func unhex(t testing.TB, text string) []byte {
	t.Helper()
	data, err := hex.DecodeString(strings.ReplaceAll(text, " ", ""))
	if err != nil {
		t.Fatal(err)
	}
	return data
}

func msgApp(term, logTerm, index uint64, values ...string) *raftpb.Message {
	m := &raftpb.Message{Type: raftpb.MsgApp.Enum(), From: new(uint64(1)), To: new(uint64(2)),
		Term: &term, LogTerm: &logTerm, Index: &index, Commit: new(uint64(7))}
	for i, value := range values {
		m.Entries = append(m.Entries, &raftpb.Entry{Term: &term, Index: new(index + uint64(i) + 1), Data: []byte(value)})
	}
	return m
}

func decodeAll(kind Kind, data []byte) (messages []*raftpb.Message, _ error) {
	d := NewDecoder(iotest.HalfReader(bytes.NewReader(data)), kind, 1, 2)
	for {
		m, _, err := d.Next()
		if err != nil {
			return messages, err
		}
		messages = append(messages, m)
	}
}

// expectStream compares only after decoding everything, so it also catches messages that alias the read buffer.
func expectStream(t *testing.T, kind Kind, data []byte, want ...*raftpb.Message) {
	t.Helper()
	got, err := decodeAll(kind, data)
	if !errors.Is(err, io.EOF) || len(got) != len(want) {
		t.Fatalf("%s: got %d messages and %v, want %d and EOF", kind, len(got), err, len(want))
	}
	for i := range want {
		if !pb.Equal(got[i], want[i]) {
			t.Fatalf("%s: message %d is %.200v, want %.200v", kind, i, got[i], want[i])
		}
	}
}

func roundTrip(t *testing.T, kind Kind, messages []*raftpb.Message) {
	t.Helper()
	e := Encoder{Kind: kind}
	var data []byte
	for _, m := range messages {
		data = e.Append(data, m)
	}
	expectStream(t, kind, data, messages...)
}

func TestGoldenStreams(t *testing.T) {
	first, second := msgApp(5, 4, 9, "a"), msgApp(5, 5, 10, "b")
	for kind, text := range map[Kind]string{Appends: goldenAppends, Messages: goldenMessages} {
		e, want := Encoder{Kind: kind}, unhex(t, text)
		if got := e.Append(e.AppendHeartbeat(e.Append(nil, first)), second); !bytes.Equal(got, want) {
			t.Errorf("%s: got %x, want %x", kind, got, want)
		}
		expectStream(t, kind, want, first, second)
		boundaries := 0
		for n := range want {
			if _, err := decodeAll(kind, want[:n]); !errors.Is(err, io.ErrUnexpectedEOF) {
				boundaries++
			}
		}
		if boundaries != 3 {
			t.Errorf("%s: %d prefixes end cleanly, want one before each of the 3 frames", kind, boundaries)
		}
	}
	// etcd 3.6 writes the zero fields of a link heartbeat.
	expectStream(t, Messages, unhex(t, "0000000000000014 0808 1000 1800 2000 2800 3000 4000 5000 5800 6800"))
}

func TestRoundTrip(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	messages := []*raftpb.Message{msgApp(1, 1, 0, strings.Repeat("large", 1<<19))}
	term, index := uint64(1), uint64(1)
	for i := range 1000 {
		logTerm := term
		switch random.IntN(10) {
		case 0:
			term++
		case 1:
			index /= 2
		case 2:
			logTerm--
		}
		values := make([]string, random.IntN(4))
		for j := range values {
			values[j] = strings.Repeat(string(rune(i)), random.IntN(500))
		}
		messages = append(messages, msgApp(term, logTerm, index, values...))
		if i%7 == 0 { // the short frame has no place for it
			messages[i+1].Context = []byte{1, 2, 3, 4}
		}
		index += uint64(len(values))
	}
	for kind := range Kinds {
		roundTrip(t, kind, messages)
	}
}

func TestBadFramesAllocateLittle(t *testing.T) {
	for _, c := range []struct {
		name, data string
		kind       Kind
		want       error
	}{
		{"frame type", "03", Appends, ErrMalformed},
		{"oversized message", "0000000020000001", Messages, ErrMalformed},
		{"oversized entry", "01 0000000000000001 ffffffffffffffff", Appends, ErrMalformed},
		{"oversized sum", "01 0000000000000002 0000000000000002 1001 0000000020000000", Appends, ErrMalformed},
		{"too many entries", "01 0000000000100001", Appends, ErrMalformed},
		{"garbage", "0000000000000002 ffff", Messages, ErrMalformed},
		{"claimed length", "0000000020000000 08", Messages, io.ErrUnexpectedEOF},
		{"claimed count", "01 0000000000100000", Appends, io.ErrUnexpectedEOF},
	} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, err := decodeAll(c.kind, unhex(t, c.data))
		runtime.ReadMemStats(&after)
		if allocated := after.TotalAlloc - before.TotalAlloc; !errors.Is(err, c.want) || allocated > 2<<20 {
			t.Errorf("%s: %v after allocating %d bytes, want %v", c.name, err, allocated, c.want)
		}
	}
}

func TestUnmarshalLimitsEntries(t *testing.T) {
	if _, err := Unmarshal(bytes.Repeat([]byte{0x3a, 0}, entriesMax+1)); !errors.Is(err, errTooManyEntries) {
		t.Fatalf("got %v", err)
	}
}

func TestUnmarshalRefusesEntriesHiddenInResponses(t *testing.T) {
	if _, err := Unmarshal(unhex(t, "7202 3a00")); !errors.Is(err, ErrMalformed) {
		t.Fatalf("got %v", err)
	}
}

// FuzzUnmarshal compares Unmarshal with the protobuf library.
func FuzzUnmarshal(f *testing.F) {
	f.Add(unhex(f, "0803 1002 1801 2005 2804 3009 3a09 0801 1005 180a 220161 4007 4a04 1202 1009 5001 580b 620163 680d"))
	f.Add(unhex(f, "3a02 2200 6200 7200 7d00000000"))
	f.Fuzz(func(t *testing.T, data []byte) {
		got, err := Unmarshal(data)
		want := new(raftpb.Message)
		wantErr := pb.UnmarshalOptions{DiscardUnknown: true}.Unmarshal(data, want)
		if wantErr != nil || len(want.Responses) > 0 {
			if !errors.Is(err, ErrMalformed) {
				t.Fatalf("got %v, the library says %v", err, wantErr)
			}
			return
		}
		if err != nil || !pb.Equal(got, want) {
			t.Fatalf("got %v, %v; want %v", got, err, want)
		}
	})
}

func fuzzStream(f *testing.F, kind Kind, seed string) {
	f.Add(unhex(f, seed))
	f.Fuzz(func(t *testing.T, data []byte) {
		messages, err := decodeAll(kind, data)
		if !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) && !errors.Is(err, ErrMalformed) {
			t.Fatalf("unclassified error: %v", err)
		}
		roundTrip(t, Messages, messages)
	})
}

func FuzzMessageStream(f *testing.F) { fuzzStream(f, Messages, goldenMessages) }
func FuzzAppendStream(f *testing.F)  { fuzzStream(f, Appends, goldenAppends) }

func FuzzSnapshotHead(f *testing.F) {
	f.Add(unhex(f, goldenSnapshot+"dbdb"))
	f.Add(unhex(f, firstAppend))
	f.Fuzz(func(t *testing.T, data []byte) {
		m, database, err := ReadSnapshotHead(bytes.NewReader(data))
		if errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, ErrMalformed) {
			return
		}
		if m.GetType() != raftpb.MsgSnap {
			t.Fatalf("got %v, %v", m, err)
		}
		rest, err := io.ReadAll(database)
		if err != nil || !bytes.Equal(rest, data[integerBytes+binary.BigEndian.Uint64(data):]) {
			t.Fatalf("database is %x, %v", rest, err)
		}
	})
}
