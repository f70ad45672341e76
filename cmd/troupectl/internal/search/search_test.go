package search

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"

	"troupe/cmd/troupectl/internal/listing"
	"troupe/cmd/troupectl/internal/pager"
)

func compile(t *testing.T, syntax Syntax, text string) *Pattern {
	t.Helper()
	p, err := syntax.Compile(text)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func TestPattern_Lines(t *testing.T) {
	euros := func(n int) string { return strings.Repeat("€", n) }
	for _, c := range []struct {
		syntax            Syntax
		text, value, want string
	}{
		{Syntax{}, "a.b", "axb\nA.B\n-a.b-\r\n", "3:-[a.b]- +0"},
		{Syntax{}, "a", "a\naa\na\na", "1:[a] 2:[a]a +2"},
		{Syntax{}, "x", euros(99) + "x" + euros(99), "1:…" + euros(26) + "[x]" + euros(27) + "… +0"},
		{Syntax{IgnoreCase: true}, "Host", "\xffİ hOST", "1:\xffİ [hOST] +0"},
		{Syntax{IgnoreCase: true}, "é.", "éx É.", "1:éx [É.] +0"},
		{Syntax{IgnoreCase: true}, "\xffa", "\xfeA\xffA", "1:\xfeA[\xffA] +0"},
		{Syntax{Regexp: true, IgnoreCase: true}, `^b\d$`, "ab1\r\nB2\r\n", "2:[B2] +0"},
		{Syntax{Regexp: true}, `a\sb`, "a\nb", "+0"},
	} {
		lines, more := compile(t, c.syntax, c.text).lines([]byte(c.value), 2)
		var got string
		for _, line := range lines {
			got += fmt.Sprintf("%d:%s[%s]%s ", line.Number, line.Before, line.Match, line.After)
		}
		got += fmt.Sprint("+", more)
		if got != c.want {
			t.Errorf("%q in %q: got %q, want %q", c.text, c.value, got, c.want)
		}
	}
	for _, text := range []string{"", "a\nb", "("} {
		if _, err := (Syntax{Regexp: true}).Compile(text); err == nil {
			t.Errorf("%q is accepted", text)
		}
	}
}

// member serves sorted keys, and refuses a range with a key that is not granted. Its revision rises with every answer.
type member struct {
	pb.KVClient
	keys     []string
	granted  []listing.Range
	revision int64
}

func covers(r listing.Range, key string) bool {
	return key == r.Key && r.End == "" || key >= r.Key && (key < r.End || r.End == listing.Unbounded)
}

func (m *member) allows(key string) bool {
	return slices.ContainsFunc(m.granted, func(r listing.Range) bool { return covers(r, key) })
}

func (m *member) Range(_ context.Context, r *pb.RangeRequest, _ ...grpc.CallOption) (*pb.RangeResponse, error) {
	if r.Revision != min(m.revision, 1) || !r.Serializable {
		return nil, fmt.Errorf("unexpected request %v", r)
	}
	var pairs []*mvccpb.KeyValue
	for _, key := range m.keys {
		if !covers(listing.Range{Key: string(r.Key), End: string(r.RangeEnd)}, key) {
			continue
		}
		if !m.allows(key) {
			return nil, rpctypes.ErrGRPCPermissionDenied
		}
		pairs = append(pairs, &mvccpb.KeyValue{Key: []byte(key)})
	}
	m.revision++
	sent := pairs[:min(len(pairs), int(r.Limit))]
	header := &pb.ResponseHeader{Revision: m.revision}
	return &pb.RangeResponse{Header: header, Kvs: sent, More: len(sent) < len(pairs)}, nil
}

func (m *member) search(q Query) *Search {
	q.Serializable = true
	return newSearch(pager.Source{KV: m}, q, func(context.Context) ([]listing.Range, error) { return m.granted, nil })
}

func TestSearch_PagesAddUpToTheReadableMatchesOfOneRevision(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	draw := func(length int) string {
		key := make([]byte, length)
		for i := range key {
			key[i] = "ab\x00\xff"[random.IntN(4)]
		}
		return string(key)
	}
	for range 300 {
		m := &member{}
		for range 300 {
			m.keys = append(m.keys, draw(1+random.IntN(5)))
		}
		m.keys = slices.Compact(slices.Sorted(slices.Values(m.keys)))
		for range 1 + random.IntN(4) {
			m.granted = append(m.granted, listing.Range{Key: draw(1 + random.IntN(2)), End: draw(random.IntN(3))})
		}
		slices.SortFunc(m.granted, func(a, b listing.Range) int { return strings.Compare(a.Key, b.Key) })
		q := Query{Pattern: compile(t, Syntax{}, "a"), Prefix: draw(random.IntN(2))}
		want := slices.DeleteFunc(slices.Clone(m.keys), func(key string) bool {
			return !strings.HasPrefix(key, q.Prefix) || !strings.Contains(key, "a") || !m.allows(key)
		})
		var got []string
		s := m.search(q)
		for pages := 0; s.Rest() != ""; pages++ {
			limit := 1 + random.IntN(80)
			matches, err := s.Page(t.Context(), limit, time.Duration(random.IntN(2))*time.Hour)
			if errors.Is(err, rpctypes.ErrPermissionDenied) && pages == 0 {
				break
			}
			if err != nil || len(matches) > limit || pages > len(m.keys) {
				t.Fatalf("page %d has %d matches: %v", pages, len(matches), err)
			}
			for _, match := range matches {
				got = append(got, match.Name.String())
			}
			if s.Rest() != "" && random.IntN(2) == 0 { // as the console does
				q.From = s.Rest()
				q.Revision = s.Revision
				s = m.search(q)
			}
		}
		if !slices.Equal(got, want) {
			t.Fatalf("%q within %q:\ngot  %q\nwant %q", q.Prefix, m.granted, got, want)
		}
	}
}
