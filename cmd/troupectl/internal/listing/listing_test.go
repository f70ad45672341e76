package listing

import (
	"context"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
)

// store serves sorted keys. Its revision rises with every read.
type store struct {
	pb.KVClient
	keys     []string
	requests []*pb.RangeRequest
	sent     int
}

func (s *store) Range(_ context.Context, r *pb.RangeRequest, _ ...grpc.CallOption) (*pb.RangeResponse, error) {
	s.requests = append(s.requests, r)
	response := &pb.RangeResponse{Header: &pb.ResponseHeader{Revision: int64(len(s.requests))}}
	for _, key := range s.keys {
		if key < string(r.Key) || string(r.RangeEnd) != Unbounded && key >= string(r.RangeEnd) {
			continue
		}
		response.Count++
		response.More = response.Count > r.Limit
		if !response.More {
			response.Kvs = append(response.Kvs, &mvccpb.KeyValue{Key: []byte(key)})
			s.sent++
		}
	}
	return response, nil
}

func (s *store) list(t *testing.T, q Query) Page {
	page, err := List(t.Context(), clientv3.NewKVFromKVClient(s, nil), q)
	if err != nil || len(page.Entries) > q.Limit {
		t.Fatalf("%+v: %+v, %v", q, page, err)
	}
	return page
}

func TestList_PagesAddUpToAllKeys(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	draw := func(length int) (key string) {
		for range length {
			key += []string{"/", "/", "0", ".", "\x00", "\xff"}[random.IntN(6)]
		}
		return key
	}
	for range 300 {
		s := &store{}
		for range 300 {
			s.keys = append(s.keys, draw(1+random.IntN(6)))
		}
		s.keys = slices.Compact(slices.Sorted(slices.Values(s.keys)))
		q := Query{Prefix: draw(random.IntN(3)), To: draw(3 * random.IntN(2)), Limit: 1 + random.IntN(30),
			Budget: time.Duration(random.IntN(2)) * time.Hour}
		want := naiveList(s.keys, q)
		var got []Entry
		for range s.keys {
			page := s.list(t, q)
			got = append(got, page.Entries...)
			if page.Next == "" {
				break
			}
			q.From = page.Next
		}
		if !slices.Equal(got, want) {
			t.Fatalf("%#v:\ngot  %#v\nwant %#v", q, got, want)
		}
	}
}

var firstFolder = regexp.MustCompile(`^[^/]*/`)

func naiveList(keys []string, q Query) (entries []Entry) {
	counts := map[string]int64{}
	for _, key := range keys {
		if len(key) < len(q.Prefix) || key[:len(q.Prefix)] != q.Prefix || q.To != "" && key >= q.To {
			continue
		}
		if folder := firstFolder.FindString(key[len(q.Prefix):]); folder != "" {
			key = q.Prefix + folder
			counts[key]++
		}
		entries = append(entries, Entry{Name: key, Folder: counts[key] > 0})
	}
	for i := range entries {
		entries[i].Keys = counts[entries[i].Name]
	}
	return slices.Compact(entries)
}

func TestList_IsGentle(t *testing.T) {
	s := &store{}
	for i := range 50000 {
		s.keys = append(s.keys, fmt.Sprintf("%d/%05d", i/5000, i))
	}
	if page := s.list(t, Query{Limit: 100, Budget: time.Hour}); len(page.Entries) != 10 || s.sent > 500 {
		t.Errorf("read %d keys for %+v", s.sent, page)
	}
	for _, r := range s.requests[1:] {
		if !r.KeysOnly || r.Revision != 1 {
			t.Errorf("a later read is %v", r)
		}
	}
	s.requests = nil
	if page := s.list(t, Query{Limit: 100}); page.Next != "1/" || len(s.requests) != 2 {
		t.Errorf("without time, %d reads gave %+v", len(s.requests), page)
	}
}

func TestList_SkipsMostKeysOfMediumFolders(t *testing.T) {
	for _, limit := range []int{100, 4000} {
		s := &store{}
		for i := range 2000 {
			s.keys = append(s.keys, fmt.Sprintf("%02d/%04d", i/100, i))
		}
		if page := s.list(t, Query{Limit: limit, Budget: time.Hour}); len(page.Entries) != 20 || s.sent > 500 {
			t.Errorf("read %d keys for %d folders", s.sent, len(page.Entries))
		}
	}
}

func TestList_ReadsSmallFoldersTogether(t *testing.T) {
	s := &store{}
	for i := range 1000 {
		s.keys = append(s.keys, fmt.Sprintf("%02d/%04d", i/10, i))
	}
	if page := s.list(t, Query{Limit: 100, Budget: time.Hour}); len(page.Entries) != 100 || len(s.requests) > 6 {
		t.Errorf("%d reads for %d folders", len(s.requests), len(page.Entries))
	}
}
