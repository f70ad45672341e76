package kv

import (
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

func TestResumeRevision(t *testing.T) {
	delivered := 0
	w := &watcher{request: &pb.WatchCreateRequest{}, deliver: func(*pb.WatchResponse) error { delivered++; return nil }}
	event := []*clientv3.Event{{Kv: &mvccpb.KeyValue{ModRevision: 12}}}
	for _, step := range []struct {
		name         string
		response     *pb.WatchResponse
		header, next int64
		delivered    int
	}{
		{"created", &pb.WatchResponse{Created: true}, 10, 11, 0},
		{"resumed before any event", &pb.WatchResponse{Created: true}, 20, 11, 0},
		{"catching up", &pb.WatchResponse{Events: event}, 20, 13, 1},
		{"requested progress", &pb.WatchResponse{WatchId: -1}, 30, 31, 1},
		{"progress of a lagging member", &pb.WatchResponse{WatchId: -1}, 25, 31, 1},
		{"periodic progress", &pb.WatchResponse{}, 40, 41, 2},
	} {
		step.response.Header = &pb.ResponseHeader{Revision: step.header}
		if err := w.handle(step.response); err != nil || w.request.StartRevision != step.next || delivered != step.delivered {
			t.Fatalf("%s: next revision %d, %d delivered, error %v", step.name, w.request.StartRevision, delivered, err)
		}
	}
}
