package kv

import (
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/cmd/troupectl/internal/cli"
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

func TestUnansweredProgressRequests(t *testing.T) {
	const intervals = 2 * sparseIntervals
	for _, c := range []struct {
		through           int64
		requests, notices int
	}{{0, silentIntervals + 2, 0}, {7, intervals, 1}} {
		var stderr strings.Builder
		w := &watcher{env: &cli.Env{Err: &stderr}, request: &pb.WatchCreateRequest{}, through: c.through}
		requests := 0
		for range intervals {
			if w.countInterval() {
				requests++
			}
		}
		if requests != c.requests || strings.Count(stderr.String(), "grpc-proxy") != c.notices {
			t.Errorf("through %d: %d requests, and the notices %q", c.through, requests, &stderr)
		}
		if err := w.handle(&pb.WatchResponse{WatchId: clientv3.InvalidWatchID}); err != nil || !w.countInterval() {
			t.Errorf("through %d: no request follows an answer; error %v", c.through, err)
		}
	}
}
